"""Data whose set knows its member by a name that is gone, or that leads everybody to himself."""

from __future__ import annotations

import copy

import pytest

from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.types import Verb
from osvc_ha.systems.mongo.plan import notes
from osvc_ha.systems.mongo.state.documents import first_config, parse_config, renamed
from osvc_ha.systems.mongo.state.setconfig import MARK

OLD = "3f9c0d7a1b2e:27017"
COMMAND = f"`osvc-ha mongo rename --service prod/svc/db {OLD}=n1.db:27017`"


def begun_as(world, old):
    """n1 has the data of a set of one that calls it ``old``; nothing runs on n2 and n3 yet but empty mongods."""
    made = world(placed=("n1",))
    made.document["members"][0].update(host=old, tags={})
    made.mongods["n1"].document, made.head = copy.deepcopy(made.document), ""
    made.placed = {"n1", "n2", "n3"}
    for node in ("n2", "n3"):
        made.mongods[node].running = True
    return made


def test_the_node_with_the_data_stays_up_and_names_the_command(world):
    """The mongod has to run for it; an agent that hears of a failure would end it. Its status is warn, by the same sentence."""
    made = begun_as(world, OLD)
    (step,) = made.plan("n1", Verb.START)
    assert step.theirs and COMMAND in step.why and "majority" not in step.why
    assert [line for line in notes(made.actual("n1"), made.desired("n1", Verb.START)) if COMMAND in line]


def test_the_others_enter_nothing_until_then(world):
    """They fail at once, rather than after ready_timeout, and say why; nobody begins a second set."""
    (step,) = begun_as(world, OLD).plan("n2", Verb.START)
    assert (step.do, step.theirs) == ("resolve", False) and COMMAND in step.why and step.why.endswith("then start n2 again")
    (step,) = begun_as(world, OLD).plan("n1", Verb.FOLLOW)
    assert step.do == "resolve" and COMMAND in step.why


def test_one_that_leads_as_localhost_is_told_while_nobody_else_can_enter(world):
    """mongod takes no other name beside that one."""
    made = begun_as(world, "localhost:27017")
    made.spoils = {"n1": {"state": "PRIMARY", "me": "localhost:27017", "primary": "localhost:27017"}}
    (step,) = made.plan("n2", Verb.START)
    assert step.do == "resolve" and "localhost:27017=n1.db:27017`" in step.why
    assert "resolve" not in [step.do for step in made.plan("n1", Verb.START)]
    assert any("localhost:27017=n1.db:27017`" in line for line in notes(made.actual("n1"), made.desired("n1", Verb.START)))


def test_a_lost_majority_is_still_called_that(world):
    """The members that are away have right names."""
    made = world()
    made.kill("n2")
    made.kill("n3")
    (step,) = made.plan("n1", Verb.START)
    assert "majority lost" in step.why and "rename" not in step.why


def test_a_renamed_member_keeps_all_else():
    """A set that nobody managed is osvc_ha's from then on; in one that was, a tag that a person took away stays away."""
    document = first_config("db", OLD, 100, 5000)
    document["members"][0].update(tags={"site": "a"}, priority=2)
    document["members"].append({"_id": 4, "host": "x:27017", "priority": 1})
    made = renamed(document, [(OLD, "n1.db:27017")])
    assert made["members"][0] == {"_id": 0, "host": "n1.db:27017", "priority": 100, "tags": {"site": "a", MARK: "member"}}
    assert (made["members"][1], made["version"], made["settings"]) == (document["members"][1], 2, document["settings"])
    document["members"][1]["tags"] = {MARK: "member"}
    assert parse_config(renamed(document, [(OLD, "n1.db:27017")])).members[0].tags == (("site", "a"),)


TAKEN = "x:27017 is already a member of db"


@pytest.mark.parametrize(("old", "new", "words"), (("y:1", "z:1", "y:1 is not a member of db"), (OLD, "x:27017", TAKEN)))
def test_a_name_that_is_not_there_or_taken_is_refused(old, new, words):
    """And nothing was changed."""
    document = first_config("db", OLD, 100, 5000)
    document["members"].append({"_id": 4, "host": "x:27017"})
    with pytest.raises(UnsafePlan, match=words):
        renamed(document, [(old, new)])
