"""A fourth member joins, without a vote, while the primary may be replaced."""

import copy

import pytest

from osvc_ha.planner.types import Verb
from osvc_ha.systems.mongo.plan import plan

NOT_YET = ["wait until n4 is a member in sync: the configuration with n4 has not reached n4 and a majority of the voters yet"]


@pytest.fixture
def four(world):
    """n4 was added, and is SECONDARY. ``before``: the configuration without n4."""
    made = world(4, ("n1", "n2", "n3"))
    made.before = copy.deepcopy(made.document)
    for event in ("place", "empty", "revive", "add", "sync"):
        made.happen(event, "n4")
    assert left_for(made) == []
    return made


def left_for(made):
    return [step.why for step in plan(made.actual("n4"), made.desired("n4", Verb.START))]


def test_m1_a_start_waits_while_only_the_primary_has_the_new_member(four):
    """The next primary would not know n4. One more voter that knows n4 is a majority, even while a later change is under way."""
    four.spoils["n1"] = {"committed": False}
    four.mongods["n3"].document = four.before
    assert left_for(four) == []
    four.mongods["n2"].document = four.before
    assert left_for(four) == NOT_YET


def test_m1_a_start_waits_while_the_member_has_a_configuration_that_was_rolled_back(four):
    """The next primary has added n4 again. n4 is SECONDARY by the old primary's configuration, and about to be REMOVED for a moment."""
    rolled_back = four.mongods["n4"].document
    four.happen("kill", "n1")
    assert left_for(four) == []
    four.mongods["n4"].document = rolled_back
    assert left_for(four) == NOT_YET
