"""When the thaw needs `om`. tests/lab/agents/boot has the thaws themselves."""

from osvc_ha.agents.thaw import Thaw
from osvc_ha.planner.errors import ObserveError


def slow_om():
    raise ObserveError("om: no answer")


def test_a_returning_heartbeat_starts_no_om(agent, host):
    """An overloaded node misses heartbeats, and om would add to the load at each return."""
    said = []
    assert Thaw(slow_om, host, said.append).run(30.0) == ""
    assert said == []


def test_a_slow_om_at_boot_is_tried_again(agent, host):
    """The hook may never run again, and the node would stay frozen."""
    monitor, said = agent.status["monitor"]["nodes"]["n1"]["monitor"], []
    monitor["status"] = "rejoin"
    tries = iter((slow_om, lambda: monitor.update(status="idle")))
    assert Thaw(lambda: next(tries)(), host, said.append).run(30.0) == ""
    assert said == ["this node stays frozen: om: no answer"]
