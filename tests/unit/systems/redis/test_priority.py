"""Which replica Sentinel may promote."""

import pytest

from osvc_ha.planner.types import Verb
from osvc_ha.systems.redis.plan import plan
from osvc_ha.systems.redis.plan.priority import plan_priority
from osvc_ha.systems.redis.plan.stop import handover_plan
from osvc_ha.systems.redis.plan.takeover import chosen
from osvc_ha.systems.redis.state import NEVER

GONE = {"health": "silent", "role": ""}
MUTE = {"health": "silent", "monitors": False, "master": ""}
BOOTED = {"link_up": False, "lost_for": NEVER, "quiet_for": NEVER, "priority": 0, "offset": 0}


def decide(made):
    """What happens to this node's server: a priority, "tell-age", or None."""
    return next((dict(step.args).get("replica-priority", step.do) for step in plan_priority(made.actual, made.desired)), None)


@pytest.mark.parametrize(
    ("servers", "sentinels", "decided"),
    [
        pytest.param({"n2": {"priority": 0}}, {}, "10", id="it has caught up"),
        pytest.param({"n2": {"priority": 1}}, {}, "10", id="a killed handover has left it preferred"),
        pytest.param({"n2": {"priority": 1}, "n1": {"handover": True}}, {}, None, id="a handover prefers it"),
        pytest.param({"n2": {"priority": 1, "link_up": False}, "n1": GONE}, {}, None, id="a takeover prefers it"),
        pytest.param({"n2": {"quiet_for": 9}}, {}, None, id="the master is idle or paused"),
        pytest.param({"n2": {"quiet_for": 9, "offset": 90}, "n1": GONE}, {}, "0", id="its link to the master is broken"),
        pytest.param({"n2": {"quiet_for": 9}, "n1": GONE, "n3": GONE}, {"n1": MUTE, "n3": MUTE}, "0", id="it is cut off"),
        pytest.param({"n2": {"quiet_for": 9}, "n1": GONE}, {"n1": MUTE}, None, id="the master is dead"),
        pytest.param({"n2": {"quiet_for": 9, "priority": 0}, "n1": GONE}, {"n1": MUTE}, "10", id="it is back, and has as much"),
        pytest.param({"n2": {**BOOTED, "history": "a"}, "n1": GONE}, {}, None, id="it has booted beside a running replica"),
        pytest.param({"n2": {**BOOTED, "written": 9.0}, "n1": GONE, "n3": GONE}, {}, None, id="it has booted alone"),
    ],
)
def test_a_replica_is_promotable_only_while_nobody_may_have_more(world, servers, sentinels, decided):
    """As its own follower sees it."""
    assert decide(world("n2", Verb.FOLLOW).change(servers, sentinels)) == decided


def test_a_replaced_master_that_returns_bars_nobody(world):
    """n2 had taken over and is dead. n1 still says that it is the master, with the data of before."""
    servers = {"n1": {"history": "old"}, "n2": GONE, "n3": {"master": "n2", "link_up": False, "quiet_for": 9}}
    assert decide(world("n3", Verb.FOLLOW).change(servers, {node: {"master": "n2"} for node in ("n1", "n2", "n3")})) is None


@pytest.mark.parametrize(
    ("n2", "n3", "decided"),
    [
        pytest.param({}, {}, ["tell-age", "tell-age"], id="nobody has told"),
        pytest.param({"written": 50.0}, {}, [None, "tell-age"], id="one has told"),
        pytest.param({"written": 50.0}, {"written": 60.0}, [None, "10"], id="the later write"),
        pytest.param({"written": 50.0}, {"written": 50.0}, ["10", None], id="the same write"),
        pytest.param({"written": 3650.0, "clock": 3700.0}, {"written": 60.0, "clock": 100.0}, [None, "10"], id="a clock is ahead"),
        pytest.param({"written": 0.0, "clock": 100.0}, {"written": 60.0, "clock": 100.0}, [None, "10"], id="a new disk"),
    ],
)
def test_of_two_replicas_that_have_booted_one_is_admitted(world, n2, n3, decided):
    """The master stays away."""
    servers = {"n1": GONE, "n2": {**BOOTED, "history": "a", **n2}, "n3": {**BOOTED, "history": "b", **n3}}
    assert [decide(world(node, Verb.FOLLOW).change(servers).want(dead=["n1"])) for node in ("n2", "n3")] == decided


def test_a_takeover_chooses_a_replica_that_has_just_caught_up_and_has_the_most(world):
    """It is still barred."""
    made = world("n1", Verb.TAKEOVER).die(n3={"priority": 0, "offset": 101})
    assert chosen(made.actual, made.desired) == "n3"
    assert plan(made.actual, made.desired)[0].do == "level"


@pytest.mark.parametrize(("to", "staying"), [("n3", ["n2", "n3"]), ("", ["n3"])])
def test_a_replica_is_preferred_for_a_move_only_behind_the_fence(world, to, staying):
    """Writes then stop if it falls behind. Sentinel must not choose n2, which was not asked for or is being stopped."""
    made = world("n1", Verb.STOP).want(staying=staying)
    steps = [f"{step.do} {step.on}" for step in handover_plan(made.actual, made.desired, to)]
    assert steps[:4] == ["fence n1", "set-server n3", "wait-preferred n3", "pause n1"]
    assert steps[-1] == "set-server n3"
