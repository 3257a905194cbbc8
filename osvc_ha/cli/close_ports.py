"""osvc-ha close-ports: for the boot, and the trigger before a container whose service has no resource of the system application."""

from __future__ import annotations

from pathlib import Path

import click

from osvc_ha.agents.closing import restrict_listeners_here, restrict_service
from osvc_ha.cluster.closed_listeners import OF_LISTENER
from osvc_ha.cluster.node_ports import NODES_ONLY
from osvc_ha.host import Host
from osvc_ha.machine import firewall
from osvc_ha.plugins.terminal import options


@click.command(hidden=True)
@click.argument("service", required=False)
@options.source
def command(service: str | None, snapshot: Path | None, node: str) -> None:
    """Make this node's firewall rules for SERVICE. Without SERVICE, make all that the node has had last; that needs no agent."""
    host = Host()
    if service is None:
        firewall.restore_rules(host)
        return
    cluster = options.Source(snapshot, node, host).read()
    found = cluster.object(service)
    restrictions = restrict_service(found, cluster, host)
    restrictions += (restriction for restriction in restrict_listeners_here(cluster)[0] if restriction.service == found.path)
    if restrictions:
        firewall.close_ports(restrictions, host)
    else:
        click.echo(f"{found.path}: {NODES_ONLY} names no port, so none is closed")
    for restriction in restrictions:
        click.echo(f"{found.path}: port {' '.join(map(str, restriction.ports))} accepts only {' '.join(restriction.sources)}")
    closed = {restriction.path for restriction in restrictions}
    for record in firewall.list_records(host):
        # HAProxy keeps a listener whose labels are wrong, so only the node process can tell when its rules may end.
        if record.service == found.path and record.path not in closed and OF_LISTENER not in record.path:
            firewall.open_ports(record.path, host)
