"""Which node a mirror goes on from, which becomes its partner, and how large it is."""

from __future__ import annotations

from dataclasses import replace

import pytest

from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.types import Verb
from osvc_ha.systems.folder.client.mirror.room import Usage, plan_growth, plan_withheld
from osvc_ha.systems.folder.config import parse
from osvc_ha.systems.folder.plan import notes
from osvc_ha.systems.folder.plan.mirror import MB, choose_partner, choose_source, is_passed_over
from osvc_ha.systems.folder.state import FORMATTED, MADE, Actual, Desired, Device, Half, Pairing, Record, Standby, Term

CONFIG = parse({"path": "prod/svc/shop", "method": "mirror"})
BOTH = Pairing(Term(3, "n1", "a"), 5, ("n1", "n2"), ("n1", "n2"), "bond", MADE)
ALONE = BOTH._replace(serial=6, holders=("n1",))
WHOLE = Half(size=MB, device=Device(disk="Consistent"))
FAILED = Half(size=MB, has_failed=True)
ROOMY = Half(spare=900 * MB)


def find_source(local, config=CONFIG, **nodes):
    """nodes: each one that answers -> its Pairing and its Half."""
    records = {node: Record(pairing=pairing, half=half) for node, (pairing, half) in nodes.items()}
    return choose_source(records, {}, Desired(Verb.START, config, local, tuple({"n1", "n2", "n3"} - {local})))


def test_the_partner_has_the_data_for_itself_and_for_the_third_node():
    """The active node is dead."""
    assert [find_source(local, n2=(BOTH, WHOLE), n3=(BOTH, Half())) for local in ("n2", "n3")] == ["n2", "n2"]


def test_the_third_node_takes_the_data_from_the_holder_that_was_not_active():
    """The other one may have been drained for a reboot."""
    assert find_source("n3", n1=(BOTH, WHOLE), n2=(BOTH, WHOLE), n3=(BOTH, Half())) == "n2"


@pytest.mark.parametrize(
    ("nodes", "words"),
    [
        ({"n2": (BOTH, WHOLE), "n3": (ALONE, Half())}, "only n1 has the last writes"),
        ({"n2": (BOTH, WHOLE)}, "another node may have newer data"),
        ({"n2": (BOTH, WHOLE), "n3": (Pairing(), Half())}, "another node may have newer data"),
        ({"n2": (BOTH, FAILED), "n3": (BOTH, Half())}, "only n1 has the last writes"),
        ({"n1": (ALONE, Half()), "n2": (BOTH, WHOLE), "n3": (ALONE, Half())}, "has no whole copy any more"),
        ({"n1": (Pairing(), WHOLE), "n2": (Pairing(), Half()), "n3": (Pairing(), Half())}, "of which no node has a record"),
    ],
    ids=["only the witness knows", "no majority", "a new witness", "a failed disk", "a replaced holder", "lost records"],
)
def test_a_start_that_might_lose_a_write_is_refused(nodes, words):
    """Although n2 has a file, and may take it for current."""
    with pytest.raises(UnsafePlan, match=words):
        find_source("n2", **nodes)


def test_a_person_can_give_the_last_writes_up():
    """Even without a majority."""
    assert find_source("n2", replace(CONFIG, allow_start_alone=True), n2=(ALONE, WHOLE)) == "n2"


def test_data_is_kept_when_a_person_has_begun_an_empty_folder_without_it():
    """A node that leaves the pair of its own folder deletes its file."""
    later = Pairing(Term(9, "n3", "b"), 0, ("n2", "n3"), stage=MADE)
    assert not is_passed_over(BOTH, later, "n1")
    assert is_passed_over(BOTH, later._replace(origin="b"), "n1")


def test_of_two_failed_disks_the_one_that_failed_later_counts():
    """It has confirmed writes alone."""
    assert find_source("n1", n1=(BOTH, FAILED), n2=(BOTH, FAILED._replace(is_ahead=True))) == "n2"


def test_files_that_were_copied_ahead_are_never_waited_for():
    """The folder's earlier method still has the data."""
    ahead = ALONE._replace(stage=FORMATTED)
    former = Half(former="copies")
    assert find_source("n2", n2=(ahead, former), n3=(ahead, former)) is None
    assert find_source("n2", n1=(ahead, WHOLE), n2=(ahead, former)) == "n1"


@pytest.mark.parametrize(
    ("halves", "milliseconds", "partner"),
    [
        ((ROOMY, ROOMY), (80, 20), "n3"),
        ((ROOMY, ROOMY), (22, 20), "n2"),
        ((ROOMY, Half(spare=300 * MB)), (80, 20), "n2"),
        ((ROOMY, Half(spare=300 * MB, taken=500 * MB)), (80, 20), "n3"),
        ((ROOMY._replace(lack="no DRBD"), Half()), (1, 1), None),
    ],
)
def test_the_partner_is_the_nearest_node_with_room(halves, milliseconds, partner):
    """Of two that are about as near, it is the one on which the agents would start the service."""
    nodes = ("n2", "n3")
    assert choose_partner(dict(zip(nodes, halves)), 500 * MB, {node: ms / 1000 for node, ms in zip(nodes, milliseconds)}) == partner


def test_a_folder_with_one_copy_says_so_with_the_reason():
    """The agent's status has this line, and so has a message."""
    device = Device("WFConnection", "Primary", "Unknown", "UpToDate", "DUnknown")
    actual = Actual(Record(active=True, pairing=ALONE, half=Half(device=device)), {}, "", False, {"n3": Standby(error="it has no room")})
    (warning,) = notes(actual, Desired(Verb.START, CONFIG, "n1", ("n2", "n3")))
    assert warning == "the folder has only one copy, on n1, and the service stops if that node is lost; n3: it has no room"


@pytest.mark.parametrize(
    ("free", "inodes", "spare", "is_copying", "growth"),
    [(1600, 10**6, 9000, False, 0), (1400, 10**6, 9000, False, 648), (1400, 10**6, 9000, True, 0), (1600, 64, 9000, False, 2047)],
)
def test_it_grows_ahead_of_its_bytes_and_its_files(free, inodes, spare, is_copying, growth):
    """In MB."""
    assert plan_growth(Usage(100 * MB, free * MB, inodes), 2048 * MB, spare * MB, is_copying) == growth * MB


def test_a_program_gets_no_more_room_than_the_disk_has():
    """The file neither grows then, nor may its free blocks be used."""
    usage = Usage(100 * MB, 1000 * MB, 10**6)
    assert (plan_growth(usage, 2048 * MB, 300 * MB, False), plan_withheld(usage, 300 * MB)) == (0, 700 * MB)
