"""A start goes on from no copy while a node that has not answered may have much more."""

import pytest

from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.types import Verb
from osvc_ha.systems.folder import SYSTEM
from osvc_ha.systems.folder.plan import StillWriting, refuse_start
from osvc_ha.systems.folder.state import FINAL, Copy, Desired, Record, Term

NOW = 1_000_000.0
EARLIER = Term(1, "writer", "a")
TERM = Term(2, "writer", "b")
THREE = ("fresh", "writer")
FIVE = ("second", "third", "fresh", "writer")


def standby(age, serial=1, term=TERM, clock=NOW):
    return Record(Copy(term, serial), term, True, age, clock=clock)


def start(records, peers=THREE, heard=None, errors=None, **keywords):
    """Decide on the node `stale`. heard: listener -> when it last heard the writer."""
    config = SYSTEM.parse({"path": "prod/svc/files", **keywords})
    desired = Desired(Verb.START, config, "stale", peers, majority=True, last_heard={"writer": heard or {}})
    refuse_start(records, errors or {}, desired)


@pytest.mark.parametrize("skew", [0, -3600, 3600])
def test_a_copy_is_judged_by_its_lag_at_the_writers_end_whatever_the_clocks_say(skew):
    """A slow failover is no lag."""
    clock = NOW + skew
    records = {"stale": standby(500), "fresh": standby(200, 2, clock=clock)}
    start(records, heard={"fresh": clock - 197})
    with pytest.raises(UnsafePlan, match="on fresh, was 190 s behind when writer was last heard"):
        start(records, heard={"fresh": clock - 10})
    start(records, heard={"fresh": clock - 10}, max_age="0")


def test_the_only_standby_was_away_and_a_third_node_has_heard_the_writer():
    """Its own agent lost the writer when the copies ended."""
    with pytest.raises(UnsafePlan, match="was 290 s behind"):
        start({"stale": standby(300)}, ("writer",), {"stale": NOW - 299, "outside": NOW - 10})


@pytest.mark.parametrize("stale", [standby(300), standby(86400, FINAL, EARLIER)], ids=["lagging", "from a stop"])
def test_a_writer_that_has_lost_its_files_does_not_stand_in_for_the_other_standby(stale):
    """The two are a majority, but the third has the data."""
    records = {"stale": stale, "writer": Record(promised=TERM, clock=NOW)}
    with pytest.raises(UnsafePlan, match=r"may have a newer copy \(fresh is down\)"):
        start(records)
    start(records, allow_start_alone="true")


def test_a_writer_that_returns_with_its_files_needs_no_other_standby():
    """It has every write."""
    start({"stale": standby(9000), "writer": standby(9000, FINAL)})


def test_a_majority_of_five_does_without_a_standby_only_if_its_own_copy_was_current():
    """That standby is slow to answer."""
    records = dict.fromkeys(("stale", "second", "third"), standby(100))
    errors = {"fresh": "fresh: no answer within 60 s"}
    for heard in ({}, {"second": NOW - 10}):
        with pytest.raises(UnsafePlan, match="fresh: no answer"):
            start(records, FIVE, heard, errors)
    start(records, FIVE, {"second": NOW - 98}, errors)


def test_a_node_that_was_away_from_an_idle_folder_learns_from_the_other_how_current_that_is():
    """Its own age would refuse a good copy, and would hide a writer that lives."""
    start({"stale": standby(9000), "fresh": standby(12)}, heard={"fresh": NOW - 10})
    with pytest.raises(StillWriting):
        start({"stale": standby(100), "fresh": standby(1)})


def test_after_a_blackout_a_majority_starts_without_the_writer():
    """No agent has heard it."""
    start({"stale": standby(300), "fresh": standby(300, 2)})
