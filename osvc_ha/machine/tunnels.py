"""Asks through the tunnels of a project's network, and tells their other ends where a container is."""

from __future__ import annotations

from osvc_ha.cluster.networks import ONE, name_device, name_tunnel, read_table
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.arp import COPIES, announce_addresses, find_unanswered
from osvc_ha.machine.interfaces import read_interface
from osvc_ha.machine.routes import SECONDS
from osvc_ha.planner.round_trips import FARTHEST

# A detour takes two round trips.
ANSWER_SECONDS = COPIES * 2 * FARTHEST


def find_unreached_nodes(path: str, cluster: Cluster) -> list[str]:
    """Return the nodes that run a network service, and do not answer through its tunnels."""
    table = read_table(cluster.object(path)).with_nodes(cluster)
    peers = (node for node in cluster.object(path).placed() if node != cluster.local and node in cluster.alive() and node in table.nodes)
    gateways = {table.find_gateway(node): node for node in peers}
    return sorted(gateways[address] for address in find_unanswered(name_device(path), gateways, ANSWER_SECONDS))


def claim_addresses(path: str, service: str, cluster: Cluster, host: Host) -> None:
    """Lead the addresses of a service's containers to this node, before these start. path: of its network service."""
    table = read_table(cluster.object(path)).with_nodes(cluster)
    members = (member for member in table.members.values() if member.kind == ONE and member.service == cluster.object(service).name)
    macs = {table.find_address(member, ""): table.find_mac(member) for member in members}
    tunnels = list(filter(read_interface, (name_tunnel(path, table, node) for node in table.nodes)))
    if macs and tunnels:
        # This node's bridge has them behind at most one of the tunnels, so the other commands fail.
        host.run(
            ["bridge", "-force", "-batch", "-"],
            SECONDS,
            "".join(f"fdb del {mac} dev {one} master\n" for mac in macs.values() for one in tunnels),
        )
        announce_addresses(tunnels, macs)
