"""The rest of the contract: repeated verbs, damaged files, programs that hang or die, and drivers that are killed."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from osvc_ha.lab.conformance import CASES, name_of
from tests.support.calls.contract import BASIC, SUBJECTS, broken, lacking

pytestmark = pytest.mark.timeout(900)

# Of these cases most is waiting.
HUNG = ("hung_status", "hung_stop", "hung_start")
# start_twice, status_while_stopped and stop_killed_then_stop do all that these do.
PART_OF_OTHERS = ("start", "stop", "start_after_stop")
REST = tuple(name for name in map(name_of, CASES) if name not in (*BASIC, *HUNG, *PART_OF_OTHERS))
# What an ext4 does that a folder does not: it is checked, and its device must be free again. The rest is one driver's.
FEW = {"volumes-ext4": ("start_twice", "stop_twice", "provision", "program_dies", "start_killed_then_stop", "stop_killed_then_start")}
# Each case of patroni makes a database. tests/live/patroni has the faults of these three.
SYSTEMS = [name for name in SUBJECTS if name not in ("etcd", "patroni", "pgbouncer")]


@pytest.mark.parametrize("name", SYSTEMS)
def test_the_contract_is_kept(name: str) -> None:
    """Every case, but for programs that hang."""
    if lacking(name):
        pytest.skip(lacking(name))
    assert broken(name, FEW.get(name, REST)) == {}


def test_what_hangs_is_found_and_ended_in_time() -> None:
    """A program that hangs, or never becomes ready: of all systems at once."""
    names = [name for name in SYSTEMS if name not in FEW and not set(HUNG) <= set(SUBJECTS[name].never)]
    with ThreadPoolExecutor(len(names)) as pool:
        found = pool.map(lambda name: broken(name, HUNG), [name for name in names if not lacking(name)])
        assert {case: words for each in found for case, words in each.items()} == {}
