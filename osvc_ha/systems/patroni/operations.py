"""What people can do to a Patroni cluster."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import click

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError, ObserveError, UnsafePlan
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.operations import FILE, Action, OnNode, Operations, Result, existing
from osvc_ha.systems.patroni.client import observe, repository, restoring, rotation, upgrade
from osvc_ha.systems.patroni.client.store import keys_of
from osvc_ha.systems.patroni.config import DATA, SCOPE
from osvc_ha.systems.patroni.plan import desired
from osvc_ha.systems.patroni.plan.steps import stranger
from osvc_ha.systems.patroni.state import Actual, Desired
from osvc_ha.systems.patroni.state.keys import FIRST, HAS, RESTORE, SOURCE, Position

from .config import Config
from .plan.stop import switchover

# The parts of a restore from a file, in their order. The second one is that of the other nodes.
UNPACK = "unpack"
EMPTY = "empty"
BEGIN = "begin"


def restore(config: Config, cluster: Cluster, host: Host, yes: bool, file: Path | None, part: str | None, **chosen: Any) -> Result:
    """Replace the database with the backup FILE. Stop the service first. Each node keeps its old data beside the new.
    With pgbackrest_config, the backup comes from that repository at the next start. Then move the data directory away on every node
    first. The cluster's keys in etcd are deleted.
    """
    if config.pgbackrest_config:
        if file:
            raise ConfigError(f"FILE {file}: {config.path} has pgbackrest_config, and restores from that repository; leave FILE out")
        return _restore_from_repository(config, cluster, host, yes, **chosen)
    if given := [option.opts[0] for option in RESTORING if chosen[str(option.name)]]:
        raise ConfigError(f"{given[0]}: needs a repository, and {config.path} has no pgbackrest_config; name only a FILE")
    if not config.launch:
        raise UnsafePlan("with launch=false the container has the data; restore it there")
    if not part:
        raise ConfigError(f"a restore from a file changes all nodes; run `osvc-ha restore {config.path} FILE`, without --here")
    return _restore_from_file(config, cluster, host, yes, file, part)


def _restore_from_file(config: Config, cluster: Cluster, host: Host, yes: bool, file: Path | None, part: str) -> Result:
    actual, wanted = with_etcd(config, cluster, host)
    _refuse_running(actual, wanted)
    aside = restoring.name_aside(config)
    if part == UNPACK:
        restoring.refuse_unfit(config, actual, existing(file), host)
    if yes and part == UNPACK:
        restoring.unpack_backup(config, actual, existing(file), host)
    elif yes and part == EMPTY:
        restoring.move_aside(config, actual, aside, host)
    elif yes:
        restoring.begin_with_backup(actual, wanted, aside, host)
    does = "copies from the leader at its next start" if part == EMPTY else f"gets the data of {file}, and leads first"
    return Result({}, [f"{wanted.local} {does}" + (f"; its data moves to {aside}" if actual.disk.filled else "")])


def restore_cluster(config: Config, cluster: Cluster, on: OnNode, yes: bool, file: Path | None, **others: Any) -> Result:
    """All nodes check before any node changes. A node that kept its data could be elected, and would undo the restore."""
    if config.pgbackrest_config:
        return on(cluster.local, yes)
    replicas = [node for node in cluster.object(config.path).scope if node != cluster.local]
    if down := [node for node in replicas if not cluster.node(node).alive]:
        raise UnsafePlan(f"{down[0]} is down, and would come back with the old data; start it, or take it out of the service's `nodes`")
    results = [on(cluster.local, False, part=UNPACK), *(on(node, False, file=None, part=EMPTY) for node in replicas)]
    if yes:
        on(cluster.local, True, part=UNPACK)
        emptied = [on(node, True, file=None, part=EMPTY) for node in replicas]
        results = [on(cluster.local, True, part=BEGIN), *emptied]
    return Result({"backup": str(file)}, [line for result in results for line in result.lines], "start the service")


def _restore_from_repository(
    config: Config,
    cluster: Cluster,
    host: Host,
    yes: bool,
    time: datetime | None,
    timeline: int | None,
    stanza: str,
    take_over: bool,
    accept_gap: bool,
) -> Result:
    if stanza and not SCOPE.match(stanza):
        raise ConfigError(f"--from {stanza}: is no name of a stanza; `pgbackrest info` lists them")
    actual, wanted = with_etcd(config, cluster, host)
    _refuse_running(actual, wanted)
    if actual.disk.filled:
        raise UnsafePlan(f"{config.file(DATA)} has data, which is never overwritten; move it away on every node")
    read = repository.source_stanza(stanza, take_over, actual, wanted, host)
    source, timeline, missing = repository.choose(read, time, timeline, accept_gap)
    if yes:
        keys = keys_of(wanted, actual.given)
        keys.clear()
        keys.put(RESTORE, time.astimezone(UTC).strftime("%Y-%m-%d %H:%M:%S.%f+00") if time else "")
        keys.put(SOURCE, json.dumps(source._asdict()))
        keys.put(HAS + wanted.local, Position().text)
        keys.put(FIRST, wanted.local)
    lines = [
        f"{wanted.local} restores backup {source.label} at its next start, and replays the WAL up to {time or 'its end'}",
        f"it follows timeline {timeline} of the stanza {source.stanza}, and then archives to {config.stanza}",
        f"the keys of {config.scope} in etcd are deleted; data that is left on other nodes is rewound to the restored state",
    ]
    if missing:
        lines.append(
            f"! the WAL archive has a gap at {missing}; {'the start fails for a later time' if time else 'later commits are lost'}"
        )
    return Result({"backup": source.label, "timeline": timeline, "gap": missing}, lines, "start the service")


def upgrade_node(config: Config, cluster: Cluster, host: Host, yes: bool, programs: str | None, new_image: bool = False) -> Result:
    """--from brings the data to the major version of the keyword `programs`, by pg_upgrade. --new-image brings it to the image of the
    keyword `image`, by a dump. Stop the service first. The last leader upgrades, and the other nodes copy from it at their next start.
    The old data is kept beside the new.
    """
    if new_image != bool(config.image):
        raise ConfigError(f"{config.path} has {'an image; use --new-image' if config.image else 'no image; use --from'} alone")
    if not (new_image or (programs and Path(programs).is_dir())):
        raise ConfigError(f"--from {programs or 'is missing'}: name the directory with the old version's programs")
    actual, wanted = with_etcd(config, cluster, host)
    old = replace(config, programs=programs or "")
    images = upgrade.find_images(config, host) if new_image else None
    before, newer = (images[0].major, images[1].major) if images else upgrade.versions(config, old, host)
    aside = config.file(f"{DATA}.{before}")
    if aside.exists():
        raise UnsafePlan(f"{aside} exists, and is never overwritten; move it away")
    if actual.pid or actual.postmaster:
        _refuse_running(actual, wanted)
    leads = upgrade.led_last(actual, wanted, old, host)
    if leads:
        _refuse_running(actual, wanted)
        if not images:
            upgrade.upgrade(actual, wanted, old, aside, yes, host)
        elif yes:
            upgrade.move_to_image(actual, wanted, *images, aside, host)
    elif yes:
        host.move(config.file(DATA), aside)
    tool = "a dump and its reload make" if images else "pg_upgrade makes"
    what = f"{tool} a copy for version {newer}" if leads else f"{wanted.local} copies from the leader at its next start"
    return Result({"from": before, "to": newer}, [what, f"the data of version {before} moves to {aside}"])


def upgrade_cluster(config: Config, cluster: Cluster, on: OnNode, yes: bool, programs: str | None, new_image: bool = False) -> Result:
    """Every node refuses until the last leader has upgraded, so the one that does not refuse goes first."""
    scope = cluster.object(config.path).scope
    previews = {}
    refusals = []
    for node in scope:
        try:
            previews[node] = on(node, False)
        except UnsafePlan as refusal:
            refusals.append(str(refusal))
    if not previews:
        raise UnsafePlan("; ".join(refusals))
    later = [node for node in scope if node not in previews]
    results = {node: on(node, True) for node in (*previews, *later)} if yes else previews
    lines = [f"{node}: {line}" for node, result in results.items() for line in result.lines]
    lines += [f"{node}: moves its data away afterwards, and copies from the leader" for node in later if not yes]
    return Result(next(iter(results.values())).fields, lines, "start the service")


def _refuse_running(actual: Actual, wanted: Desired) -> None:
    running = sorted({*actual.answers, *wanted.staying, *(actual.stored.members.keys() - set(actual.closed))})
    if running or actual.pid or actual.postmaster:
        raise UnsafePlan(f"Patroni runs on {' '.join(running) or wanted.local}; stop {wanted.config.path} on all nodes first")


def with_etcd(config: Config, cluster: Cluster, host: Host) -> tuple[Actual, Desired]:
    """Read the state. HaError unless etcd answers, and has no other cluster under our scope."""
    actual = observe(config, cluster, host)
    wanted = desired(config, cluster, Verb.START)
    if actual.no_etcd:
        raise ObserveError(f"no majority of etcd answers ({actual.no_etcd}); start etcd first")
    if stranger(actual, wanted):
        raise UnsafePlan(stranger(actual, wanted))
    return actual, wanted


TIME = click.DateTime(["%Y-%m-%d %H:%M:%S%z", "%Y-%m-%d %H:%M:%S.%f%z"])
RESTORING = (
    click.Option(["--time"], type=TIME, metavar="TIME", help="patroni: replay up to this time. Default: all archived WAL."),
    click.Option(["--timeline"], type=click.IntRange(1), help="patroni: follow this timeline. Default: the current one at that time."),
    click.Option(["--from", "stanza"], default="", metavar="STANZA", help="patroni: read the stanza of another service."),
    click.Option(["--take-over"], is_flag=True, help="patroni: write to the stanza of another service, which is gone for good."),
    click.Option(["--accept-gap"], is_flag=True, help="patroni: end at a gap in the WAL archive, and lose the later commits."),
)
PART = click.Option(["--part"], type=click.Choice([UNPACK, EMPTY, BEGIN]), hidden=True)
OLD = click.Option(["--from", "programs"], type=click.Path(resolve_path=True), help="patroni: the directory of the old programs.")
NEW_IMAGE = click.Option(["--new-image"], is_flag=True, help="patroni: bring the data to the image of the keyword.")
OPERATIONS = Operations(
    switchover,
    rotation.STEPS,
    Action(restore, (FILE, PART, *RESTORING), restore_cluster),
    Action(upgrade_node, (OLD, NEW_IMAGE), upgrade_cluster),
)
