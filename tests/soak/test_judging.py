"""What `make soak` draws, and what it calls a failure."""

import itertools

import pytest

from tests.soak.faults import MAKERS
from tests.soak.health import list_troubles
from tests.soak.outcome import Outcome, describe_outcome, list_failures
from tests.soak.runs import Wake, add_beat, find_overlaps, list_changes
from tests.soak.schedule import KINDS, draw_faults, read_fault

ASIDE = "n1 has set aside files with writes that may be lost, in /var/lib/a; take what you need, and delete that"
FINE = Outcome(0.0, 10.0, 30.0, None, [(0.0, 14.0)], [], [], {"postgres": 0, "redis": 2, "folder": 3}, [])


def hear(*runs):
    """The stretches of the container app. Each run: its id, its node, and the seconds of its first and its last beat."""
    beats = [(tick / 5, run, node) for run, node, first, last in runs for tick in range(round(first * 5), round(last * 5) + 1)]
    stretches = []
    for at, run, node in sorted(beats):
        add_beat(stretches, "app", run, node, at)
    return stretches


def test_a_seed_gives_the_same_faults_of_every_kind():
    """Each printed fault can be given back."""
    one, same, other = (list(itertools.islice(draw_faults(seed), 50)) for seed in (1, 1, 2))
    assert [read_fault(str(fault)) for fault in one] == same != other
    assert {fault.kind for fault in one if not fault.then} == KINDS.keys() == MAKERS.keys()
    assert any(fault.then for fault in one)


@pytest.mark.parametrize("word", ["burn:5", "apart@n1", "reboot:5", "power@n4", "power:8+cable:5", "power:8+2+burn"])
def test_a_wrong_fault_is_refused(word):
    """Before any lab is started."""
    with pytest.raises(ValueError):
        read_fault(word)


def test_a_move_and_a_pause_are_no_double_run():
    """The line tells them apart."""
    stretches = hear(("a", "n1", 0, 5), ("a", "n1", 9, 12), ("b", "n2", 13, 20))
    assert find_overlaps(stretches, [], 2) == []
    assert list_changes(stretches, 2, 20) == ["app pauses on n1 at 3", "app stops on n1 at 10", "app starts on n2 at 11"]


@pytest.mark.parametrize(
    ("wakes", "last", "fails"),
    [([], 20, True), ([Wake("n2", 19.9)], 20, True), ([Wake("n1", 19.9)], 20.6, False), ([Wake("n1", 19.9)], 21.2, True)],
)
def test_only_a_moment_after_a_pause_of_its_node_may_a_container_run_twice(wakes, last, fails):
    """Otherwise one beat is enough to fail."""
    overlaps = find_overlaps(hear(("a", "n1", 0, 5), ("b", "n2", 15, 30), ("a", "n1", 20, last)), wakes, 2)
    outcome = FINE._replace(overlaps=overlaps)
    assert list_failures(outcome) == (["app ran twice"] if fails else [])
    assert "twice: app on n2 and n1" in describe_outcome(outcome)


@pytest.mark.parametrize("change", [{"lost": {"postgres": 1}}, {"rebooted": ["n2"]}, {"trouble": "n1 is frozen"}])
def test_a_lost_commit_a_reboot_and_a_lasting_trouble_fail(change):
    """A long gap does not, nor does a loss of a store that acknowledges before it replicates."""
    assert list_failures(FINE) == []
    assert len(list_failures(FINE._replace(**change))) == 1


@pytest.mark.parametrize(("whys", "troubles"), [([ASIDE], 0), ([f"{ASIDE}; the copy on n2 is not current"], 2), ([], 1)])
def test_only_files_that_were_set_aside_leave_a_degraded_service_healthy(whys, troubles):
    """They hide no other reason."""
    reasons = [{"path": "tally/svc/app", "node": "n2", "why": why} for why in whys]
    status = {"nodes": {"n1": {"alive": True, "frozen": False}}, "states": {"tally/svc/app": "degraded"}, "reasons": reasons}
    assert len(list_troubles(status)) == troubles
