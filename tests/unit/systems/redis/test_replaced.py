"""What is done with a living master while a Sentinel replaces it: the situations that plan/replaced.py describes."""

from __future__ import annotations

import pytest

from osvc_ha.planner.types import Verb
from osvc_ha.plugins.sentinel.authority import Claim, View, Vote
from osvc_ha.systems.redis.plan.replaced import leaders, next_steps
from osvc_ha.systems.redis.state import Proxy

HELD = ("pause", "set-server")


@pytest.fixture
def wanted(world):
    """Of three nodes, seen from n1."""
    return world("n1", Verb.FOLLOW).desired


def votes(**said):
    """n1="n1", n2="elected" or "waits": it replaces n1; "" for silence. The epoch rises with another name than n1."""
    return tuple(_vote(node, word) for node, word in said.items())


def _vote(sentinel, word):
    if word in ("elected", "waits"):
        return Vote(sentinel, "n1", 1, deposing=True, elected=word == "elected")
    return Vote(sentinel, word, 1 if word == "n1" else 2, answered=bool(word))


def claims(**roles):
    """n1="master", n2="n1": it follows n1; "" for silence."""
    return tuple(Claim(node, *({"master": ("master",), "": ("",)}.get(role, ("slave", role)))) for node, role in roles.items())


ALL_WELL = claims(n1="master", n2="n1", n3="n1")
ELECTED = View(votes(n1="n1", n2="elected", n3="n1"), ALL_WELL)
PROMOTED = View(votes(n1="n1", n2="elected", n3="n1"), claims(n1="master", n2="master", n3="n1"))
GIVEN_UP = View(votes(n1="n1", n2="n1", n3="n1"), ALL_WELL)


def names(found):
    return [step.do for step in found.steps]


def test_writes_are_held_as_soon_as_nothing_keeps_the_sentinel_from_promoting(wanted):
    """First the pause, which works at once, then the fence, which counts all its replicas."""
    found = next_steps(ELECTED, wanted)
    assert names(found) == ["pause", "set-server"]
    assert found.steps[1].arg("min-replicas-to-write") == "2"
    assert not found.over


def test_they_are_held_once(wanted):
    """A pause that is asked for again and again would never end, if the Sentinel were stuck."""
    found = next_steps(ELECTED, wanted, HELD, ("n2",))
    assert found.steps == () and not found.over


def test_an_election_that_may_be_lost_stops_no_write(wanted):
    """A Sentinel wants to lead a failover, and has not won: the master goes on."""
    found = next_steps(View(votes(n1="n1", n2="waits", n3="waits"), ALL_WELL), wanted)
    assert found.steps == () and found.over


def test_the_switch_is_finished_as_soon_as_a_replica_is_master(wanted):
    """As in a planned handover, with the HAProxies of this node, but nobody waits for the Sentinels."""
    found = next_steps(PROMOTED, wanted, HELD, ("n2",), (Proxy("/run/haproxy.sock", ("redis",)),))
    assert names(found) == ["demote", "door", "disconnect", "release"]


def test_the_next_look_after_the_switch_is_the_last(wanted):
    """This node is a replica."""
    found = next_steps(View(votes(n1="n1", n2="n2", n3="n1"), claims(n1="n2", n2="master", n3="n2")), wanted, (*HELD, "release"), ("n2",))
    assert found.steps == () and found.over


def test_an_event_that_comes_late_finishes_the_switch(wanted):
    """The follower began after the promotion, or the master hung meanwhile: the Sentinels name n2, and n1 still says master."""
    view = View(votes(n1="n2", n2="n2", n3="n2"), claims(n1="master", n2="master", n3="n2"))
    assert names(next_steps(view, wanted))[0] == "demote"


@pytest.mark.parametrize("leader", ("elected", ""))
def test_the_promoted_replica_never_goes_back(world, leader):
    """Seen from n2: the Sentinels still name n1, which is a master, too. The one that leads the failover may miss a look."""
    view = View(votes(n1="n1", n2="n1", n3=leader), PROMOTED.claims)
    found = next_steps(view, world("n2", Verb.FOLLOW).desired)
    assert found.steps == () and not found.over


def test_writes_go_on_when_the_failover_is_given_up(wanted):
    """The Sentinel that led it says that it leads none."""
    found = next_steps(GIVEN_UP, wanted, HELD, ("n2",))
    assert names(found) == ["release"] and found.over


def test_a_leader_that_does_not_answer_has_given_up_nothing(wanted):
    """One look that it missed must not let writes through: it promotes n2 a moment later."""
    found = next_steps(View(votes(n1="n1", n2="", n3="n1"), ALL_WELL), wanted, HELD, ("n2",))
    assert found.steps == () and not found.over


def test_a_master_that_misses_a_look_stays_held(wanted):
    """The failover goes on meanwhile."""
    view = View(votes(n1="n1", n2="n2", n3="n1"), claims(n1="", n2="master", n3="n1"))
    found = next_steps(view, wanted, HELD, ("n2",))
    assert found.steps == () and not found.over


def test_two_failovers_at_once_may_promote_two_replicas(wanted):
    """Until one of them is a replica again nobody can tell whom to follow, so the writes stay held."""
    view = View(votes(n1="elected", n2="elected", n3="n1"), claims(n1="master", n2="master", n3="master"))
    assert leaders("n1", view) == ("n1", "n2")
    found = next_steps(view, wanted, HELD, ("n1", "n2"))
    assert found.steps == () and not found.over


def test_a_second_master_that_no_sentinel_made_changes_nothing(wanted):
    """Somebody sent n2 REPLICAOF NO ONE by hand: n1 stays what the Sentinels say it is."""
    found = next_steps(View(GIVEN_UP.votes, claims(n1="master", n2="master", n3="n1")), wanted)
    assert found.steps == () and found.over


def test_a_replica_is_left_alone_while_another_master_is_replaced(wanted):
    """n3 is replaced, and n1 is none of its business."""
    elected = Vote("n2", "n3", 1, deposing=True, elected=True)
    found = next_steps(View((elected,), claims(n1="n3", n2="n3", n3="master")), wanted)
    assert found.steps == () and found.over
