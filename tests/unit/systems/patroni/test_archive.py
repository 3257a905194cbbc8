"""Which timeline, backup and WAL files a restore needs, and what the leader does about a gap."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from osvc_ha.planner.types import Verb
from osvc_ha.systems.patroni.client.repository import other_owner
from osvc_ha.systems.patroni.plan import notes, plan
from osvc_ha.systems.patroni.state import Actual, Server
from osvc_ha.systems.patroni.state.archive import Backup, Fork, Timeline, backups_in, base_of, current_at, forks_in, needed
from osvc_ha.systems.patroni.state.keys import ARCHIVE, FIRST, RESTORE, Checked, Stored
from osvc_ha.systems.patroni.state.rendering import files
from tests.support.stores.patroni_looks import LEADER, REPLICAS, seen, wanted

MB16 = 1 << 24
FAILOVER = Fork(1, 5 * MB16 + 160)
# A failover at 100, a restore to an earlier time at 200, a failover at 300, and a restore of all of timeline 2 at 400.
TIMELINES = [
    Timeline(1),
    Timeline(2, (FAILOVER,), 100),
    Timeline(3, (FAILOVER, Fork(2, 7 * MB16, "before 2026-01-31 13:00:00+00")), 200),
    Timeline(4, (FAILOVER, Fork(2, 7 * MB16, "before 2026-01-31 13:00:00+00"), Fork(3, 9 * MB16)), 300),
    Timeline(5, (FAILOVER, Fork(2, 20 * MB16)), 400),
]


def wal(timeline, number):
    return f"{timeline:08X}{number >> 8:08X}{number & 255:08X}"


def backup(timeline, number):
    return Backup(f"{timeline}/{number}", number, wal(timeline, number), wal(timeline, number), number * MB16 + 300, system="7")


@pytest.mark.parametrize(("time", "number"), [(50, 2), (150, 2), (200.5, 2), (250, 4), (350, 4), (450, 5), (None, 5)])
def test_a_restore_follows_failovers_and_no_later_restore(time, number):
    """The second of a restore counts as before it: that way a wrong guess fails, and gives no other data."""
    assert current_at(TIMELINES, time).number == number


def test_a_backup_on_an_abandoned_branch_is_not_used():
    """Timeline 3 has left timeline 2 before the newest backup."""
    backups = [backup(1, 2), backup(2, 6), backup(2, 8)]
    assert [base_of(backups, one).label for one in TIMELINES] == ["1/2", "2/8", "2/6", "2/6", "2/8"]
    assert base_of([backup(1, 6)], TIMELINES[1]) is None


def test_the_file_with_a_fork_is_needed_from_the_later_timeline():
    """What an old leader archived after the fork is not needed. All before the fork is, even before the new leader has archived."""
    assert list(needed(backup(1, 3), TIMELINES[1], [wal(2, 6), wal(1, 9)])) == [wal(1, 3), wal(1, 4), wal(2, 5), wal(2, 6)]
    assert list(needed(backup(1, 3), TIMELINES[1], [])) == [wal(1, 3), wal(1, 4)]
    assert list(needed(backup(1, 255), TIMELINES[0], [wal(1, 256)])) == ["0000000100000000000000FF", "000000010000000100000000"]


def test_wal_files_of_another_size_have_no_false_gap():
    """An imported database may have files of 64 MB."""
    first, last = "00000001000000000000003F", "000000010000000100000000"
    one = {"label": "a", "archive": {"start": first, "stop": first}, "lsn": {"stop": "0/FC000138"}, "timestamp": {"stop": 1}}
    (found,) = backups_in({"db": [{"id": 1, "system-id": 7}], "backup": [{**one, "database": {"id": 1}}]})
    assert list(needed(found, Timeline(1), [last])) == [first, last]


def test_a_history_file_is_read():
    """As PostgreSQL writes it."""
    assert forks_in("1\t0/50000A0\tno recovery target specified\n\n2\t0/7000000\tbefore 2026-01-31 13:00:00+00\n\n") == TIMELINES[2].forks


def leading(checked, **changed):
    return seen({ARCHIVE: checked.text}, answers={"n1": LEADER._replace(timeline=2), **REPLICAS}, now=10_000.0, **changed)


@pytest.mark.parametrize(
    ("checked", "scheduled", "steps"),
    [
        (Checked(1, 9_990), False, ["check-archive"]),
        (Checked(2, 9_000), True, []),
        (Checked(2, 1_000), True, ["check-archive"]),
        (Checked(2, 9_900, "a gap"), False, ["check-archive"]),
        (Checked(2, 9_990, "a gap"), False, []),
        (Checked(2, 9_990, "a gap"), True, ["back-up"]),
        (Checked(2, 9_990, "a gap", launched=9_900), True, []),
        (Checked(2, 9_990, "a gap", "the repository is away"), True, []),
    ],
)
def test_the_leader_checks_the_archive_and_closes_a_gap(checked, scheduled, steps):
    """After a promotion, hourly, and every minute while there is a gap. Only a service with scheduled backups takes one."""
    desired = replace(wanted(Verb.FOLLOW, pgbackrest_config="/etc/pgbackrest.conf"), scheduled=scheduled)
    actual = leading(checked)
    found = plan(replace(actual, given=replace(actual.given, trouble="no upkeep")), desired)
    assert [one.do for one in found] == steps and any("a gap" in line for line in notes(actual, desired)) == bool(checked.gap)


def test_an_archive_command_that_hangs_is_a_warning():
    """PostgreSQL counts no failure for it."""
    line = notes(seen(server=Server("", True, overdue=wal(1, 3))), wanted(Verb.START))[0]
    assert f"{wal(1, 3)} has waited over a minute" in line


@pytest.mark.parametrize(
    ("owner", "name", "system", "foreign"),
    [
        ("us", "shop", "8", False),
        ("them", "prod.pg", "7", True),
        ("", "prod.pg", "8", False),
        ("", "shop", "7", False),
        ("", "shop", "8", True),
    ],
)
def test_a_stanza_is_written_to_by_one_service(owner, name, system, foreign):
    """A backup that names no service counts by the stanza's name, or by the database that etcd knows."""
    stanza = SimpleNamespace(owner=owner, name=name, backups=[backup(1, 2)])
    assert bool(other_owner(stanza, seen({"initialize": system}), replace(wanted(Verb.START), owner="us"))) == foreign


def test_a_restore_that_an_earlier_version_has_ordered_is_done():
    """It has left only the time in etcd."""
    text = files(Actual(stored=Stored({FIRST: "n1", RESTORE: ""})), wanted(Verb.START, pgbackrest_config="/c"))["patroni.yml"]
    assert '--stanza=prod.pg --pg1-path=/var/lib/osvc_ha/patroni/prod.pg/postgres/data restore"' in text
