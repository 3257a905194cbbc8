"""The master has died: who is asked for another one, and when nobody is."""

import dataclasses

import pytest

from osvc_ha.planner.types import Verb
from osvc_ha.plugins.sentinel.authority import find_named_master
from osvc_ha.systems.redis.plan import notes, plan, takeover
from osvc_ha.systems.redis.plan.roles import Move, part
from osvc_ha.systems.redis.state import NEVER, servers


@pytest.fixture
def dying(world):
    """Make a group that sees its master die, with other facts for some of its replicas."""

    def make(local="n1", **replicas):
        return world(local, Verb.TAKEOVER).die(**replicas)

    return make


def does(made):
    """The steps, and what the log says when there are none."""
    return [f"{step.do} {step.on}" for step in plan(made.actual, made.desired)], " ".join(notes(made.actual, made.desired))


def heir(made):
    """The replica that is to be the master."""
    return takeover.chosen(made.actual, made.desired) if plan(made.actual, made.desired) else ""


def test_a_sentinel_of_another_node_is_asked(dying):
    """And afterwards there is nothing left to do."""
    made = dying()
    assert does(made) == (["ask n2", "attach grp"], "")
    for step in plan(made.actual, made.desired):
        made.do(step)
    assert does(made) == ([], "")


@pytest.mark.parametrize("local", ("n2", "n3"))
def test_every_follower_asks_the_same_sentinel(dying, local):
    """A node is silent, and several others ask for it: the second hears that a failover runs."""
    made = dying(local).change({"n1": {"health": "silent"}}).want(dead=["n1"], members=["n2", "n3"])
    assert does(made)[0] == ["ask n2", "attach grp"]


def test_a_master_that_only_hangs_is_not_replaced(dying):
    """Its node is alive, and it may be at work: that is Sentinel's guess to make."""
    assert does(dying("n2").change({"n1": {"health": "silent"}})) == ([], "")


def test_the_replica_with_the_most_data_is_chosen(dying):
    """Though Sentinel would prefer n2."""
    made = dying(n3={"offset": 101})
    assert does(made)[0] == ["level grp", "ask n3", "attach grp"]
    assert heir(made) == "n3" and heir(dying()) == "n2"
    assert takeover.heirs(made.actual, made.desired) == ("n2", "n3")


@pytest.mark.parametrize(("priority", "read_ago", "asked"), [(30, 500, ""), (30, 5000, "n3"), (1, 500, "n3 n2 n1")])
def test_only_a_sentinel_that_will_know_the_preference_is_asked(dying, priority, read_ago, asked):
    """A far Sentinel chooses before the replica's answer arrives. A second follower, which finds the preference set, waits too."""
    made = dying(n3={"offset": 101, "priority": 1})

    def reading(sentinel):
        seen = (dataclasses.replace(replica, priority=priority, read_ago=read_ago) for replica in sentinel.replicas)
        return dataclasses.replace(sentinel, replicas=tuple(seen))

    actual = dataclasses.replace(made.actual, sentinels={node: reading(sentinel) for node, sentinel in made.actual.sentinels.items()})
    assert plan(actual, made.desired)[0].arg("sentinels") == asked


@pytest.mark.parametrize(("more", "chosen"), [({}, "n3"), ({"offset": 101}, "n2")])
def test_a_far_replica_is_chosen_only_for_its_data(dying, more, chosen):
    """n2 comes first in Sentinel's order, and is 150 ms away."""
    made = dying(n2=more)
    assert takeover.chosen(dataclasses.replace(made.actual, round_trips={"n2": 150, "n3": 2}), made.desired) == chosen


def test_the_replicas_are_given_time_to_read(dying):
    """One is still connected to the dead process. A node without power closes no connection."""
    assert does(dying(n3={"link_up": True}))[0] == ["level grp", "ask n2", "attach grp"]
    silent = dying("n2", n3={"link_up": True}).change({"n1": {"health": "silent"}})
    assert does(silent.want(dead=["n1"], members=["n2", "n3"]))[0] == ["ask n2", "attach grp"]


@pytest.mark.parametrize(
    ("changes", "says"),
    [
        ({"servers": {"n2": {"lost_for": 4}, "n3": {"lost_for": NEVER}}}, "no replica was in sync with it"),
        ({"servers": {"n2": {"health": "absent"}, "n3": {"health": "absent"}}}, "no replica was in sync with it"),
        ({"servers": {"n2": {"history": "a"}, "n3": {"history": "b"}}}, "it cannot be told which has more data"),
        (
            {"sentinels": {node: {"settled_for": 9999} for node in ("n1", "n2", "n3")}},
            "(10 s), as in a crash loop",
        ),
        ({"sentinels": {node: {"tilt": True} for node in ("n1", "n2", "n3")}}, "in TILT mode"),
        ({"sentinels": {node: {"unusable": "NOQUORUM"} for node in ("n1", "n2", "n3")}}, "none of them can begin a failover"),
    ],
)
def test_nobody_is_asked_and_the_log_says_why(dying, changes, says):
    """The Sentinels' own rules are left."""
    steps, said = does(dying().change(**changes))
    assert steps == []
    assert says in said and said.startswith("redis-server on n1 has died, and the Sentinels are left to decide by themselves")


def test_the_only_replica_in_sync_is_about_to_stop(dying):
    """Sentinel would promote it, and OpenSVC would end it a moment later: n1 is started again instead."""
    made = dying(n3={"lost_for": 60}).want(members=["n1", "n3"], leaving=["n2"])
    steps, said = does(made)
    assert steps == [] and "only n2 has all data, and OpenSVC is stopping it" in said
    assert heir(dying().want(members=["n1", "n3"], leaving=["n2"])) == "n3"


@pytest.mark.parametrize(
    "changes",
    [
        {"servers": {"n1": {"health": "answers", "role": "master"}}},
        {"servers": {"n2": {"role": "master", "master": ""}}},
        {"sentinels": {"n3": {"flags": ["master", "failover_in_progress"]}}},
        {"sentinels": {node: {"master": "n2"} for node in ("n1", "n2", "n3")}},
    ],
)
def test_there_is_nothing_to_ask_for(dying, changes):
    """The master is back, or somebody replaces it already: no step and no word."""
    assert does(dying().change(**changes)) == ([], "")


def test_opensvc_stops_the_master_at_that_moment(dying):
    """Its own handover goes on."""
    assert does(dying().want(leaving=["n1"], members=["n2", "n3"])) == ([], "")


def test_a_sentinel_that_cannot_begin_is_passed_over(dying):
    """One is dead, names another master, or is in TILT: the dead master's own is the last to be asked."""
    gone = {"health": "absent", "monitors": False, "master": ""}
    assert does(dying().change(sentinels={"n2": {"tilt": True}}))[0][0] == "ask n3"
    assert does(dying().change(sentinels={"n2": gone}))[0][0] == "ask n3"
    assert does(dying().change(sentinels={"n2": {"master": "n3"}}))[0][0] == "ask n3"
    assert does(dying().change(sentinels={"n2": {"tilt": True}, "n3": {"unusable": "NOQUORUM"}}))[0][0] == "ask n1"


def test_a_server_started_again_leads_only_when_nobody_replaces_it(world):
    """It is back before the switch is done, and the Sentinels still name it: it waits, and two masters are never seen."""
    made = world().change({"n1": {"role": "slave", "master": "10.0.0.1:1", "link_up": False}})
    assert part(made.actual, made.desired).move is Move.LEAD
    made.change(sentinels={"n2": {"deposing": True, "flags": ["master", "failover_in_progress"]}})
    assert find_named_master(made.actual.view()) == "n1"
    assert part(made.actual, made.desired).move is Move.WAIT


DEPOSING = {"n2": {"deposing": True, "flags": ["master", "failover_in_progress"]}}
PROMOTED = {"role": "master", "master": ""}


@pytest.mark.parametrize(
    ("local", "servers", "sentinels"),
    [
        pytest.param("n3", {}, DEPOSING, id="the old master is paused"),
        pytest.param("n3", {"n1": {"health": "absent", "role": ""}}, DEPOSING, id="the old master is dead"),
        pytest.param("n3", {"n1": {"handover": True}}, {}, id="the Sentinels answered before the failover"),
        pytest.param("n3", {"n1": {"role": "slave", "master": "n3"}}, {"n2": {"health": "silent"}}, id="the leading Sentinel is silent"),
        pytest.param("n2", {"n2": {"master": "n3"}}, DEPOSING, id="a replica follows the heir already"),
        pytest.param("n1", {"n1": {"role": "slave", "master": "n3"}}, {"n2": {"health": "silent"}}, id="the old master has stepped down"),
    ],
)
def test_a_start_sends_nobody_back_to_a_master_that_is_being_replaced(world, local, servers, sentinels):
    """n3 is promoted, and may have taken writes. The Sentinels still name n1."""
    made = world(local).change({"n3": PROMOTED, **servers}, sentinels)
    assert find_named_master(made.actual.view()) == "n1"
    assert part(made.actual, made.desired).move is Move.WAIT


def test_only_processes_of_this_service_are_watched(world):
    """Another service's redis-server on this port may end without a word from us."""
    made = world().change({"n1": {"pid": 7}}, {"n1": {"pid": 8}})
    assert servers(made.actual) == (7, 8)
    here = dataclasses.replace(made.actual.here, holder="port 6379 is taken by redis-server (process 7)")
    assert servers(dataclasses.replace(made.actual, servers={**made.actual.servers, "n1": here})) == (8,)
