"""When `osvc-ha install` runs a migration, and what it notes."""

from __future__ import annotations

import pkgutil
import re
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from osvc_ha import __version__
from osvc_ha.admin.install import migrating, migrations
from osvc_ha.admin.install.migrating import Migration, Outcome
from osvc_ha.admin.install.migrations import Change, Needs
from osvc_ha.cluster.types import Cluster, Node
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ConfigError


@pytest.fixture(autouse=True)
def own_notes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The node's numbers are in the test's folder."""
    monkeypatch.setattr(migrating, "DONE_FILE", tmp_path / "migrations.json")


def make_migration(number: int, folder: Path, needs: Needs = Needs.NOTHING) -> Migration:
    """Return one that renames the files a.old and b.old of its own folder."""
    own = folder / str(number)
    own.mkdir()
    (own / "a.old").touch()
    (own / "b.old").touch()

    def list_changes(host: Host) -> Iterator[Change]:
        for file in sorted(own.glob("*.old")):
            yield Change(f"{number}/{file.name}", "has its earlier name", partial(host.move, file, file.with_suffix(".new")))

    return Migration(number, needs, list_changes)


def install(*known: Migration, is_dry: bool = False) -> Outcome:
    """Do what the command does."""
    return migrating.run_migrations(migrating.list_due(known, Host()), True, is_dry, Host())


def list_changed(outcome: Outcome) -> list[str]:
    """Return what the steps name."""
    return [step.on for step in outcome.steps]


def set_peer(monkeypatch: pytest.MonkeyPatch, peer: Node | None) -> None:
    """Have the agent show this other node; None: it does not answer."""
    cluster = peer and Cluster("id", "test", "n1", {"n1": Node("n1", True), "n2": peer}, {})
    monkeypatch.setattr(migrating, "_read_cluster", lambda host: cluster)


def test_a_migration_is_shown_and_then_made_once(tmp_path: Path) -> None:
    """The dry run changes nothing. A file of that name which comes later is somebody's own."""
    first = make_migration(1, tmp_path)
    assert install(first, is_dry=True).steps[0].line == "migrate 1/a.old: has its earlier name"
    assert list_changed(install(first)) == ["1/a.old", "1/b.old"]
    (tmp_path / "1/c.old").touch()
    assert install(first) == Outcome()


def test_a_failed_migration_goes_on_where_it_has_stopped(tmp_path: Path) -> None:
    """Later migrations wait for it."""
    known = [make_migration(number, tmp_path) for number in (1, 2, 3)]
    (tmp_path / "2/b.new").mkdir()
    with pytest.raises(ApplyError, match=r"migration 2: .*b\.old: cannot be renamed.*run `osvc-ha install` again"):
        install(*known)
    (tmp_path / "2/b.new").rmdir()
    assert list_changed(install(*known)) == ["2/b.old", "3/a.old", "3/b.old"]


def test_a_change_without_effect_is_no_success(monkeypatch: pytest.MonkeyPatch) -> None:
    """Its number is not noted."""
    monkeypatch.setattr(migrating, "SETTLE_SECONDS", 0.0)
    stuck = Migration(1, Needs.NOTHING, lambda host: [Change("a file", "is old", lambda: None)])
    with pytest.raises(ApplyError, match="a file: still has its earlier form"):
        install(stuck)
    assert migrating.list_due([stuck], Host()) == [stuck]


def test_a_node_of_a_newer_release_is_refused(tmp_path: Path) -> None:
    """This version would misread what that one has written."""
    first = make_migration(1, tmp_path)
    install(first, make_migration(2, tmp_path))
    with pytest.raises(ConfigError, match="a newer osvc_ha has made migration 2 on this node"):
        install(first)


@pytest.mark.parametrize("peer", [Node("n2", True, labels={"osvc_ha": "0.2.20270101000000+g54c18ec"}), Node("n2", False)])
def test_the_last_node_makes_what_needs_all_nodes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, peer: Node) -> None:
    """A node that is down may have any version. The node's own migrations do not wait."""
    known = [make_migration(1, tmp_path, Needs.ALL_NODES), make_migration(2, tmp_path, Needs.AGENT), make_migration(3, tmp_path)]
    set_peer(monkeypatch, None)
    without_agent = install(*known)
    assert list_changed(without_agent) == ["3/a.old", "3/b.old"]
    assert "the agent does not answer" in without_agent.waiting[0]
    set_peer(monkeypatch, peer)
    mixed = install(*known)
    assert list_changed(mixed) == ["2/a.old", "2/b.old"]
    assert "wait for this version on n2" in mixed.waiting[0]
    set_peer(monkeypatch, Node("n2", True, labels={"osvc_ha": __version__}))
    assert list_changed(install(*known)) == ["1/a.old", "1/b.old"]


def test_each_migration_has_a_number_of_its_own() -> None:
    """A node that has noted the number would skip the second one."""
    names = [module.name for module in pkgutil.iter_modules(migrations.__path__)]
    assert [name for name in names if not re.fullmatch(r"m\d{3}_\w+", name)] == []
    assert len({migration.number for migration in migrating.list_migrations()}) == len(names)
