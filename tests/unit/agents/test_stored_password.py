"""A rotation ends only when each agent has the new password. The lab's test_config_dates.py shows that on the real agents."""

from types import SimpleNamespace

import pytest

from osvc_ha.admin.operations.rotation import rotate
from osvc_ha.cluster.types import Cluster, Node, Object
from osvc_ha.host import Completed
from osvc_ha.lab.testing import FakeHost
from osvc_ha.planner.errors import ApplyError
from osvc_ha.plugins.target import Target
from osvc_ha.systems.redis import SYSTEM

PATH, NODES, PASSWORD = "prod/svc/redis", ("n1", "n2"), "b7e1c09a55d2"
NEW, OLD, SILENT = Completed(0, f"{PASSWORD}\n", ""), Completed(0, "4fa0d3c8e611\n", ""), Completed(3, "", "timed out")


def rotate_while_n2_shows(monkeypatch, *answers):
    left = iter(answers)
    monkeypatch.setattr("osvc_ha.agents.service_login.change", lambda *_: None)
    host = FakeHost(programs={"n1": NEW, "n2": lambda argv, _: next(left, answers[-1]) if argv[1] == "password" else Completed(0, "", "")})
    cluster = Cluster("", "", "n1", {name: Node(name, True) for name in NODES}, {PATH: Object(PATH, NODES, {})})
    config = SimpleNamespace(password_file="/etc/osvc_ha/secrets/prod.redis/password")
    target = Target(PATH, SYSTEM, config, lambda: cluster, False, lambda node, words: [node, *words], None, host)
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
    assert PASSWORD not in str(raised.value) and OLD.out.strip() not in str(raised.value)
