"""The schedules of `make soak-stores`."""

import itertools
import runpy
from pathlib import Path

import pytest

HERE = Path(__file__).parent
SCHEDULE = runpy.run_path(str(HERE / "schedule.py"))


def test_a_seed_gives_the_same_faults_and_each_meets_each_leader():
    """A printed schedule can be given back."""
    one, same, other = (list(itertools.islice(SCHEDULE["drawn"](seed), 49)) for seed in (1, 1, 2))
    assert [SCHEDULE["fault"](str(fault)) for fault in one] == same != other
    assert {fault[:2] for fault in one if not fault.then} >= set(itertools.product(SCHEDULE["KINDS"], SCHEDULE["SYSTEMS"]))


@pytest.mark.parametrize("seed", range(3))
def test_each_leader_dies_while_its_predecessor_returns(seed):
    """In every round."""
    pairs = [fault for fault in itertools.islice(SCHEDULE["drawn"](seed), 49) if fault.then]
    hit = {(fault.victim, fault.then.victim, fault.then.kind) for fault in pairs if fault.kind == "power"}
    assert hit >= {(system, system, kind) for system in SCHEDULE["SYSTEMS"] for kind in ("power", "kill")}


@pytest.mark.parametrize("word", ["power:n1:8+", "power:n1:8+2", "power:n1:8+kill:n2:0", "power:n1:8+2+burn:n2:0"])
def test_a_wrong_second_fault_is_refused(word):
    """argparse then names the word."""
    with pytest.raises(ValueError):
        SCHEDULE["fault"](word)


def test_redis_may_not_lose_what_it_took_while_a_node_was_off():
    """That loss would be the sign of a stale replica's promotion."""
    made = [SCHEDULE["Made"]("power", "n1", 100.0, 100.5), SCHEDULE["Made"]("kill", "n2", 130.0, 130.5)]
    excused = [at for at in (98.0, 99.5, 101.0, 102.0, 128.0, 129.5, 140.0) if SCHEDULE["may_redis_lose"](at, made)]
    assert excused == [99.5, 101.0, 129.5, 140.0]
    assert not SCHEDULE["may_redis_lose"](101.0, [SCHEDULE["Made"]("move", "n1", 100.0, 100.5)])


@pytest.mark.parametrize("needed", [[199], [198, 199], [3, 120, 199]])
def test_a_failure_is_shrunk_to_the_faults_that_it_needs(needed):
    """Out of 200, in few tries."""
    tries = []
    assert SCHEDULE["shrunk"](list(range(200)), lambda faults: tries.append(faults) or set(needed) <= set(faults)) == needed
    assert len(tries) < 40
