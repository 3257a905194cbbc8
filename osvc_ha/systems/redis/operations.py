"""osvc-ha redis: backups, and what only a person may order."""

from __future__ import annotations

from datetime import datetime, timezone
from pathlib import Path
from typing import Optional

import click

from osvc_ha.cli import options
from osvc_ha.cli.backups import backup_command
from osvc_ha.operations.rotation import rotation_command
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.systems.redis.client import backups, observe, rotation
from osvc_ha.systems.redis.client.dumps import dump_file
from osvc_ha.systems.redis.client.folders import server_directory
from osvc_ha.systems.redis.state import Health


@click.group(commands=[backup_command("redis"), rotation_command("redis", rotation.STEPS)])
def command() -> None:
    """Back up or restore a Redis group, or change its password."""


@command.command()
@options.backup_file(required=False)
@click.option("--empty", is_flag=True, help="For the other nodes, which copy the restored data.")
@options.confirmed
@options.of_system("redis")
def restore(asked: options.Asked, file: Optional[Path], empty: bool, yes: bool) -> None:
    """Replace all Redis data with the backup FILE.

    \b
    osvc-ha redis restore backup.rdb --yes
    osvc-ha redis restore --empty --yes

    Stop the service. Run the first command on its first node, and the second on all others. The old data is kept.
    """
    config, host, local = asked.config, asked.host, asked.cluster.local
    if empty == bool(file):
        raise ConfigError("name a FILE on one node, and --empty on the others")
    actual, folder = observe(config, asked.cluster, host), server_directory(config)
    for node, server in actual.servers.items():
        if asked.cluster.node(node).alive and {server.health, actual.sentinels[node].health} != {Health.ABSENT}:
            raise UnsafePlan(f"Redis or its Sentinel runs on {node}; stop {config.path} on all nodes first")
    if dump_file(folder, host).parent.resolve() != folder.resolve():
        raise UnsafePlan(f"{folder}/redis.conf has its data in another directory; restore by hand (docs/systems/redis.md)")
    if file:
        backups.refuse_unfit(file)
    aside = Path(config.directory, f"before-restore-{datetime.now(timezone.utc):%Y%m%dT%H%M%S}Z")
    lines = [f"{local} gets the keys of {file} ({file.stat().st_size} bytes)" if file else f"{local} becomes empty"]
    lines += [f"its data moves to {aside}"] if actual.disk.has_data else []
    if yes:
        backups.restore(config, file, aside, host)
    options.show(asked.form, {"done": yes}, [*lines, "done; after the last node, start the service" if yes else options.UNCONFIRMED])
