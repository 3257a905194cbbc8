"""Which published ports the nodes forward to the containers of a project now. Pure."""

from __future__ import annotations

from osvc_ha.cluster.bindings import beside
from osvc_ha.cluster.labels import ENABLE
from osvc_ha.cluster.networks import ONE, TCP, Member, Port, Table
from osvc_ha.cluster.types import Cluster


def list_open_ports(path: str, table: Table, cluster: Cluster) -> dict[str, tuple[Port, ...]]:
    """Map the address of each container to the ports that lead there now. path: of the network service."""
    found = {}
    for member in table.members.values():
        ports = tuple(port for port in member.ports if _is_open(port, member, path, cluster))
        if ports and member.kind == ONE and not table.is_shut_in(member):
            found[table.find_address(member, "")] = ports
    return found


def _is_open(port: Port, member: Member, path: str, cluster: Cluster) -> bool:
    """A TCP port opens and closes with its listener on loopback, which an import keeps closed until its revision counts."""
    if port.protocol != TCP:
        return True
    service = cluster.objects.get(beside(path, member.service))
    return service is not None and service.env.get(ENABLE) == "true"
