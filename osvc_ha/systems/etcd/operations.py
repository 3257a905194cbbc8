"""osvc-ha etcd: backups, and what only a person may order."""

from __future__ import annotations

from pathlib import Path
from typing import Optional

import click

from osvc_ha.cli import options
from osvc_ha.cli.backups import backup_command
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.systems.etcd.client import observe, patroni_keys, snapshots
from osvc_ha.systems.etcd.client.copies import opened
from osvc_ha.systems.etcd.config import DATA, SNAPSHOTS
from osvc_ha.systems.etcd.plan import desired


@click.group(commands=[backup_command("etcd")])
def command() -> None:
    """Back up or restore an etcd cluster."""


@command.command()
@options.backup_file(required=False, exists=False)
@options.confirmed
@options.of_system("etcd")
def restore(asked: options.Asked, file: Optional[Path], yes: bool) -> None:
    """Begin a new cluster on this node, with the keys of the snapshot FILE. Without FILE: with those that this node has.

    \b
    osvc-ha etcd restore
    osvc-ha etcd restore /var/backups/etcd.db --yes

    For a cluster that has lost its majority for good. Stop the service on all nodes first, and every Patroni that uses it.
    This node's old data is kept.
    """
    config, host = asked.config, asked.host
    actual, wanted = observe(config, asked.cluster, host), desired(config, asked.cluster, asked.verb)
    source = file.absolute() if file else snapshots.own_database(config)
    running = sorted({*actual.answers, *wanted.running, *([wanted.local] if actual.pid else [])})
    if running:
        raise UnsafePlan(f"etcd runs on {' '.join(running)}, and there would be two clusters; stop {config.path} on all nodes first")
    revision, size = snapshots.describe(config, source, host)
    lines = [f"{wanted.local} becomes the only member of a new cluster, at revision {revision} of {source} ({size} bytes)"]
    lines += [f"{config.file(DATA)} moves to {config.file(SNAPSHOTS)}"] if actual.has_data else []
    with opened(config, source, host) as copy:
        clusters = patroni_keys.clusters(copy)
        patroni_keys.refuse_running(clusters, copy, asked.cluster)
        lines += [f"Patroni's keys below {one} are left out: its nodes compare their data at their next start" for one in clusters]
        if yes:
            snapshots.restore(wanted, copy.without(clusters) if clusters else source, host)
    then = f"done; move {config.file(DATA)} away on the other nodes, then start the service" if yes else options.UNCONFIRMED
    options.show(asked.form, {"snapshot": str(source), "revision": revision, "done": yes}, [*lines, then])
