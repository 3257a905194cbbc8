"""Runs the migrations that this node has not had yet, and notes their numbers."""

from __future__ import annotations

import importlib
import pkgutil
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import NamedTuple

from osvc_ha import __version__
from osvc_ha.admin.install import migrations
from osvc_ha.admin.install.migrations import Change, Needs
from osvc_ha.admin.install.state import LABEL
from osvc_ha.agents.feed import Feed
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError
from osvc_ha.planner.records import Format
from osvc_ha.planner.types import Plan, Step

DONE_FILE = Path("/var/lib/osvc_ha/migrations.json")
# The agent shows a changed config a moment after the change.
SETTLE_SECONDS = 20.0


class Done(NamedTuple):
    """The numbers of the migrations that this node has had."""

    numbers: tuple[int, ...]


DONE_FORMAT = Format(Done, 1)


class Migration(NamedTuple):
    """A module of the folder migrations."""

    number: int
    needs: Needs
    list_changes: Callable[[Host], Iterable[Change]]


class Outcome(NamedTuple):
    """The steps that were taken or are to do, and a sentence for each reason for which migrations wait."""

    steps: Plan = ()
    waiting: tuple[str, ...] = ()


def list_migrations() -> list[Migration]:
    """Return all migrations, in the order of their numbers."""
    found = []
    for name in sorted(module.name for module in pkgutil.iter_modules(migrations.__path__)):
        module = importlib.import_module(f"{migrations.__name__}.{name}")
        found.append(Migration(int(name[1:4]), module.NEEDS, module.list_changes))
    return found


def list_due(known: Sequence[Migration], host: Host) -> list[Migration]:
    """Return the migrations that this node has not had. ConfigError if it has had one of a newer release."""
    done = _read_done(host)
    newest = max((migration.number for migration in known), default=0)
    if max(done, default=0) > newest:
        raise ConfigError(
            f"{DONE_FILE}: a newer osvc_ha has made migration {max(done)} on this node, and {__version__} knows them up to {newest}; "
            "install that newer version again"
        )
    return [migration for migration in known if migration.number not in done]


def run_migrations(due: Sequence[Migration], has_agent: bool, is_dry: bool, host: Host) -> Outcome:
    """Run each migration that has what it needs. ApplyError names the one that has failed; those before it stay done."""
    steps: list[Step] = []
    waiting: list[str] = []
    for migration in due:
        if migration.needs is not Needs.NOTHING:
            if not has_agent:
                continue
            cluster = _read_cluster(host)
            if cluster is None:
                waiting.append("the agent does not answer, so the services were not checked for migrations; run this again when it does")
                continue
            behind = list_nodes_behind(cluster, __version__)
            if migration.needs is Needs.ALL_NODES and behind:
                if any(migration.list_changes(host)):
                    waiting.append(f"migrations wait for this version on {', '.join(behind)}; the install on the last node makes them")
                continue
        try:
            steps += _run_migration(migration, is_dry, host)
        except HaError as error:
            raise ApplyError(f"migration {migration.number}: {error}; then run `osvc-ha install` again") from error
    return Outcome(tuple(steps), tuple(dict.fromkeys(waiting)))


def list_nodes_behind(cluster: Cluster, version: str) -> list[str]:
    """Return the other nodes that have another version, or may have one because they are down."""
    behind = []
    for name, node in sorted(cluster.nodes.items()):
        label = node.labels.get(LABEL)
        # The part before the + differs between an archive and a clone of one commit.
        is_other = bool(label) and str(label).rpartition("+")[2] != version.rpartition("+")[2]
        if name != cluster.local and (is_other or not node.alive):
            behind.append(name)
    return behind


def forget_migrations(host: Host) -> None:
    """Remove the numbers, for an uninstall. Any release may be installed after it."""
    host.remove(DONE_FILE)


def _run_migration(migration: Migration, is_dry: bool, host: Host) -> list[Step]:
    changes = list(migration.list_changes(host))
    steps = [Step("migrate", change.on, change.why, (("number", str(migration.number)),)) for change in changes]
    if is_dry:
        return steps
    for change in changes:
        change.make()
    if changes and not host.wait(lambda: not any(migration.list_changes(host)), SETTLE_SECONDS, every=0.5):
        left = ", ".join(change.on for change in migration.list_changes(host))
        raise ApplyError(f"{left}: still has its earlier form; look for what changes it back")
    done = Done(tuple(sorted({*_read_done(host), migration.number})))
    host.replace(DONE_FILE, DONE_FORMAT.dump(done), 0o644)
    return steps


def _read_done(host: Host) -> frozenset[int]:
    text = host.read(DONE_FILE)
    return frozenset() if text is None else frozenset(DONE_FORMAT.load(text, DONE_FILE).numbers)


def _read_cluster(host: Host) -> Cluster | None:
    try:
        return Feed(host).read()
    except HaError:
        return None
