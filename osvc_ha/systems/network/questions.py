"""What a visitor would ask each node, for each published TCP port."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from osvc_ha.cluster.bindings import beside
from osvc_ha.cluster.networks import ONE, TCP, list_tables
from osvc_ha.cluster.published import list_open_ports
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.plugins.questions import PlannedPorts, Question, find_address, list_asked_nodes


def list_questions(cluster: Cluster, paths: Collection[str], planned: PlannedPorts, host: Host) -> Iterator[Question]:
    """Yield those for the ports of these services."""
    addresses = {node: address for node in list_asked_nodes(cluster) if (address := find_address("", node, cluster))}
    for network, table in list_tables(cluster).items():
        open_ports = list_open_ports(network, table, cluster)
        for member in (member for member in table.members.values() if member.kind == ONE and beside(network, member.service) in paths):
            ports = (port for port in open_ports.get(table.find_address(member, ""), ()) if port.protocol == TCP)
            for port in ports:
                for node, address in addresses.items():
                    if port.has_version(6 if ":" in address else 4):
                        yield Question(beside(network, member.service), f"port {port.outer}", node, address, port.outer)
