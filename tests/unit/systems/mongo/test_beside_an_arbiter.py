"""Beside an arbiter mongod takes a vote and a priority only one after the other."""

from __future__ import annotations

from osvc_ha.planner.types import Verb

ARBITER = {"_id": 9, "host": "arb:27017", "arbiterOnly": True, "priority": 0}


def beside_an_arbiter(world):
    """n1 leads, n2 has come back and is in sync; a person has set the default write concern, as the manual has it."""
    made = world(2)
    made.document["members"].append(dict(ARBITER))
    made.outside = {"arb:27017": "ARBITER"}
    made.document["members"][1].update(votes=0, priority=0)
    made.spoils = {"n1": {"default_write_concern": "global"}}
    made.settle()
    return made


def test_a_member_that_returns_votes_and_may_lead_again(world):
    """By its own start: first the vote, then the priority."""
    made, done = beside_an_arbiter(world), []
    while made.plan("n2", Verb.START):
        step = made.plan("n2", Verb.START)[0]
        made.do(step)
        done.append(step.do)
    assert done == ["vote", "priority"]
    (member,) = (one for one in made.now_config.members if one.host == made.host("n2"))
    assert (member.votes, member.priority, member.tags) == (1, 99, (("osvc_ha", "member"),))


def test_a_start_that_was_killed_in_between_is_finished_by_the_follower(world):
    """What is half done is remembered in the set itself: a voter with priority 0 is a person's wish else."""
    made = beside_an_arbiter(world)
    made.do(made.plan("n2", Verb.START)[0])
    step = made.plan("n1", Verb.FOLLOW)[0]
    assert step.do == "priority"
    made.do(step)
    assert made.plan("n1", Verb.FOLLOW) == made.plan("n2", Verb.START) == ()
