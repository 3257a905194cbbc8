"""A rotation ends only when each agent has the new password. The lab's test_config_dates.py shows that on the real agents."""

from types import SimpleNamespace

import pytest

from osvc_ha.admin.operations.rotation import rotate
from osvc_ha.cluster.types import Cluster, Node, Object
from osvc_ha.lab.testing import FakeHost
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.plugins.target import Route, Target
from osvc_ha.systems.redis import SYSTEM
from tests.support.calls.answers import answer_with, fail_with

PATH, NODES, PASSWORD = "prod/svc/redis", ("n1", "n2"), "b7e1c09a55d2"
NEW, OLD, SILENT = answer_with(True), answer_with(False), fail_with(ObserveError, "timed out")


def rotate_while_n2_shows(monkeypatch, *answers):
    left = iter(answers)
    monkeypatch.setattr("osvc_ha.agents.service_login.change", lambda *_: None)

    def answer(argv, request):
        if "is_stored" not in request:
            return answer_with(None)
        return next(left, answers[-1]) if argv[0] == "n2" else NEW

    host = FakeHost(programs=dict.fromkeys(NODES, answer))
    cluster = Cluster("", "", "n1", {name: Node(name, True) for name in NODES}, {PATH: Object(PATH, NODES, {})})
    config = SimpleNamespace(password_file="/etc/osvc_ha/secrets/prod.redis/password")
    target = Target(PATH, SYSTEM, config, lambda: cluster, False, Route("n1", "operations", "{node}"), None, host)
    rotate(target, {}, PASSWORD, finish=True, yes=True, seconds=20, say=print)
    return list(left)


def test_a_late_copy_is_waited_for(monkeypatch):
    """Also while the agent is too busy to answer."""
    assert rotate_while_n2_shows(monkeypatch, OLD, SILENT, NEW) == []


@pytest.mark.parametrize("answer", [OLD, SILENT])
def test_an_agent_without_the_new_password_fails_the_rotation(monkeypatch, answer):
    """The error names the node and the object, and no password."""
    with pytest.raises(ApplyError, match="n2: .* prod/sec/redis-osvc-ha after 20 s") as raised:
        rotate_while_n2_shows(monkeypatch, answer)
    assert PASSWORD not in str(raised.value)
