"""osvc-ha close-ports: the trigger before a container whose service has no resource of the system application."""

from __future__ import annotations

from pathlib import Path
from typing import Optional

import click

from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.node_ports import NODES_ONLY, read_restriction
from osvc_ha.host import Host
from osvc_ha.machine import firewall
from osvc_ha.terminal import options


@click.command(hidden=True)
@click.argument("service")
@options.source
def command(service: str, snapshot: Optional[Path], node: str) -> None:
    """Make this node's firewall rules for the label osvc.nodes_only of SERVICE."""
    host = Host()
    cluster = options.Source(snapshot, node, host).read()
    found = cluster.object(service)
    if restriction := read_restriction(found, cluster, discover(cluster).listeners):
        firewall.close_ports([restriction], host)
        click.echo(f"{found.path}: port {' '.join(map(str, restriction.ports))} accepts only {' '.join(restriction.sources)}")
    else:
        firewall.open_ports(found.path, host)
        click.echo(f"{found.path}: {NODES_ONLY} names no port, so none is closed")
