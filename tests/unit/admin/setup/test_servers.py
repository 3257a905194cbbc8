"""A step on a server whose agent stalls."""

import json

import pytest

from osvc_ha.admin.setup import proof, servers
from osvc_ha.host import Completed
from osvc_ha.machine.peers import MARK, Unreached
from osvc_ha.planner.errors import ApplyError, ObserveError

STALL = ObserveError("http.sock: timed out")


class Answers:
    """A login that gives these answers in turn, and then stays with the last."""

    def __init__(self, *answers):
        self.left = list(answers)

    def run(self, argv, seconds, given=b""):
        answer = self.left.pop(0) if self.left[1:] else self.left[0]
        kind = type(answer)
        failure = {"classes": [f"{kind.__module__}.{kind.__name__}"], "message": str(answer)}
        fields = {"failure": failure} if isinstance(answer, Exception) else {"value": answer}
        return Completed(0, f"\n{MARK}{json.dumps({'secrets': [], **fields})}\n", "")


@pytest.fixture(autouse=True)
def short_pauses(monkeypatch):
    monkeypatch.setattr(servers, "PAUSE_SECONDS", 0.01)


def test_a_step_outlasts_a_stall():
    """A new node's copies keep the agents busy."""
    assert servers.Server("n2", Answers(STALL, STALL, "3.0.0"), 600).ask(proof.read_agent_version) == "3.0.0"


def test_a_stall_that_lasts_is_named():
    """With its node."""
    with pytest.raises(ObserveError, match=r"^n2: http.sock: timed out$"):
        servers.Server("n2", Answers(STALL), 0.1).ask(proof.read_agent_version)


@pytest.mark.parametrize("error", [ApplyError("has failed"), Unreached("is silent")])
def test_no_other_failure_is_repeated(error):
    """A node that is silent may still work on the step."""
    with pytest.raises(type(error)):
        servers.Server("n2", Answers(error, "3.0.0"), 600).ask(proof.read_agent_version)
