"""What people can do to a Redis group."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path

import click

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.plugins.operations import FILE, Action, OnNode, Operations, Result, existing
from osvc_ha.systems.redis.client import backups, observe, rotation
from osvc_ha.systems.redis.client.dumps import dump_file
from osvc_ha.systems.redis.client.folders import server_directory
from osvc_ha.systems.redis.state import Health

from .config import Config
from .plan.stop import switchover


def restore(config: Config, cluster: Cluster, host: Host, yes: bool, file: Path | None, empty: bool) -> Result:
    """Replace all Redis data with the backup FILE. Stop the service first. The old data is kept beside the new."""
    local = cluster.local
    if empty == bool(file):
        raise ConfigError("name a FILE on one node, and --empty on the others")
    actual = observe(config, cluster, host)
    folder = server_directory(config)
    for node, server in actual.servers.items():
        if cluster.node(node).alive and {server.health, actual.sentinels[node].health} != {Health.ABSENT}:
            raise UnsafePlan(f"Redis or its Sentinel runs on {node}; stop {config.path} on all nodes first")
    if dump_file(folder, host).parent.resolve() != folder.resolve():
        raise UnsafePlan(f"{folder}/redis.conf has its data in another directory; restore by hand (docs/systems/redis.md)")
    if file:
        backups.refuse_unfit(existing(file))
    aside = Path(config.directory, f"before-restore-{datetime.now(UTC):%Y%m%dT%H%M%S}Z")
    lines = [f"{local} gets the keys of {file} ({file.stat().st_size} bytes)" if file else f"{local} becomes empty"]
    lines += [f"its data moves to {aside}"] if actual.disk.has_data else []
    if yes:
        backups.restore(config, file, aside, host)
    return Result({}, lines, "after the last node, start the service")


def restore_group(config: Config, cluster: Cluster, on: OnNode, yes: bool, file: Path | None, empty: bool) -> Result:
    """The first node becomes the master of a new group, so it gets the file. All nodes check before any node changes."""
    if empty:
        return on(cluster.local, yes)
    existing(file)
    first, *others = cluster.object(config.path).scope
    if not cluster.node(first).alive:
        raise UnsafePlan(f"{first} is down, and would begin the group; start it, or name another node first in the service's `nodes`")
    living = [node for node in others if cluster.node(node).alive]
    emptied = [on(node, False, file=None, empty=True) for node in living]
    restored = on(first, yes)
    if yes:
        emptied = [on(node, True, file=None, empty=True) for node in living]
    later = f"is down; before it starts the service, run `osvc-ha restore {config.path} --empty --yes` there"
    lines = [line for result in (restored, *emptied) for line in result.lines]
    return Result({}, [*lines, *(f"! {node} {later}" for node in others if node not in living)], "start the service")


EMPTY = click.Option(["--empty"], is_flag=True, help="redis: move this node's data away, so that it copies the restored data.")
OPERATIONS = Operations(switchover, rotation.STEPS, Action(restore, (FILE, EMPTY), restore_group))
