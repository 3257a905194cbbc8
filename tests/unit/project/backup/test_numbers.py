"""A later restore point has a higher number, whichever repositories answer."""

from types import SimpleNamespace

import pytest

from osvc_ha.lab.testing import FakeHost
from osvc_ha.project import records
from osvc_ha.project.backup import repositories
from osvc_ha.project.backup.restic import Snapshot


@pytest.fixture(autouse=True)
def sec_object(monkeypatch):
    values = {}
    for module in (records, repositories):
        monkeypatch.setattr(module, "Sec", lambda *_: SimpleNamespace(read_plain=values.get, put=values.__setitem__))


def add_point(repository, name, number):
    repository.snapshots.append(Snapshot(name, "manifest", {"point": [name], "number": [str(number)], "bytes": ["5"]}))


def back_up(repository, name, host):
    add_point(repository, name, repositories.reserve_number("shop", [repository], host))


def test_the_last_backup_is_restored_after_the_two_repositories_were_away_in_turn():
    """The clock goes back meanwhile."""
    host = FakeHost()
    first = repositories.Opened(None, None, [])
    second = repositories.Opened(None, None, [])
    back_up(first, "monday", host)
    back_up(first, "tuesday", host)
    host.clock -= 1000
    back_up(second, "wednesday", host)
    assert repositories.choose_point([first, second], "", "shop")[1].name == "wednesday"


def test_a_cluster_that_remembers_no_number_outranks_a_repository_that_is_away():
    """An earlier release has written that repository."""
    away = repositories.Opened(None, None, [])
    present = repositories.Opened(None, None, [])
    add_point(away, "monday", 400)
    back_up(present, "tuesday", FakeHost())
    assert repositories.choose_point([away, present], "", "shop")[1].name == "tuesday"


def test_the_newest_whole_point_is_found_behind_those_that_lack_a_node():
    """It may be in either repository."""
    first = repositories.Opened(None, None, [])
    second = repositories.Opened(None, None, [])
    add_point(first, "wednesday", 3)
    first.snapshots[0].tags["lacks"] = ["1"]
    assert repositories.find_newest_whole([first, second]) is None
    add_point(first, "monday", 1)
    add_point(second, "tuesday", 2)
    assert repositories.find_newest_whole([first, second]).name == "tuesday"
