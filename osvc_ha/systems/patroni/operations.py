"""What people can do to a Patroni cluster."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import datetime, timezone
from pathlib import Path
from typing import Optional, Tuple

import click

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError, ObserveError, UnsafePlan
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.operations import Action, OnNode, Operations, Result
from osvc_ha.systems.patroni.client import observe, repository, rotation, upgrade
from osvc_ha.systems.patroni.client.store import keys_of
from osvc_ha.systems.patroni.config import DATA, SCOPE
from osvc_ha.systems.patroni.plan import desired
from osvc_ha.systems.patroni.plan.steps import stranger
from osvc_ha.systems.patroni.state import Actual, Desired
from osvc_ha.systems.patroni.state.keys import FIRST, HAS, RESTORE, SOURCE, Position

from .config import Config
from .plan.stop import switchover


def restore(
    config: Config,
    cluster: Cluster,
    host: Host,
    yes: bool,
    time: Optional[datetime],
    timeline: Optional[int],
    stanza: str,
    take_over: bool,
    accept_gap: bool,
) -> Result:
    """Replace the database with a backup from pgBackRest's repository, at the next start. Stop the service and move its data directory
    away on every node first. The cluster's keys in etcd are deleted.
    """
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
        keys.put(RESTORE, time.astimezone(timezone.utc).strftime("%Y-%m-%d %H:%M:%S.%f+00") if time else "")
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


def upgrade_node(config: Config, cluster: Cluster, host: Host, yes: bool, programs: Optional[str], new_image: bool = False) -> Result:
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


def upgrade_cluster(config: Config, cluster: Cluster, on: OnNode, yes: bool, programs: Optional[str], new_image: bool = False) -> Result:
    """Every node refuses until the last leader has upgraded, so the one that does not refuse goes first."""
    scope, previews, refusals = cluster.object(config.path).scope, {}, []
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


def with_etcd(config: Config, cluster: Cluster, host: Host) -> Tuple[Actual, Desired]:
    """Read the state. HaError unless etcd answers, and has no other cluster under our scope."""
    actual, wanted = observe(config, cluster, host), desired(config, cluster, Verb.START)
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
OLD = click.Option(["--from", "programs"], type=click.Path(resolve_path=True), help="patroni: the directory of the old programs.")
NEW_IMAGE = click.Option(["--new-image"], is_flag=True, help="patroni: bring the data to the image of the keyword.")
OPERATIONS = Operations(switchover, rotation.STEPS, Action(restore, RESTORING), Action(upgrade_node, (OLD, NEW_IMAGE), upgrade_cluster))
