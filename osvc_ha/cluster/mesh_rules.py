"""The routes and rules that keep the nodes' traffic in the mesh, and their ports out of the outside's reach. Pure.

Routing does both jobs, because no firewall's reload or flush touches it. The other nodes' addresses lead into the tunnel, or nowhere.
An answer from a closed port has no route through an uplink, so no connection to that port ever opens.

The rules come after the kernel's rule for local addresses. One before it could drop the request itself,
but wg-quick puts its rules next to the second rule, and would then take the loopback traffic too.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from ipaddress import ip_address, ip_network
from typing import NamedTuple

from osvc_ha.cluster.mesh import DEVICE, NodeMesh, Stage

TABLE = 1239
# The listener and the heartbeats of agent 3.
AGENT_PORTS = (1215, 10000)
# The tunnels of the projects' networks, with their detours.
NETWORK_PORTS = "1240:1255"
# The priorities. The kernel's rule for the main table is at 32766, so the last one is reached by a jump.
TO_VPN = 31000
TO_PEERS = 31001
TO_ADMITTED = 31002
FROM_PORT = 31003
FROM_PORT_AT = 31004
FROM_ADDRESS = 31005
NOT_OUTSIDE = 33000
LONGEST_PREFIX = 128
EVERYWHERE = {4: "0.0.0.0/0", 6: "::/0"}
# systemd-networkd removes all other rules and routes that it has not made.
KEPT = "protocol kernel"


class Closed(NamedTuple):
    """Describes TCP ports that are not for the outside. admitted: networks that may come. only_at_node: not at the other addresses."""

    ports: Sequence[int]
    admitted: Sequence[str] = ()
    only_at_node: bool = False


def list_routing(node: NodeMesh, closed: Iterable[Closed], version: int) -> list[str]:
    """Return what `ip` has to add for one version of IP, each line without its verb. Nothing of it needs the tunnel's device."""
    lines = [f"route unreachable {network} table {TABLE} metric 9 {KEPT}" for network in _list_inner_networks(node, version)]
    rules = list(_list_peer_rules(node, version))
    if node.mesh.stage is Stage.CLOSED:
        # The target first: the kernel skips a jump that has none.
        rules += _list_outside_rules(node, version)
        rules += _list_port_rules(node, [Closed(AGENT_PORTS), *closed], version)
    return [*lines, *(f"rule {rule} {KEPT}" for rule in dict.fromkeys(rules))]


def list_tunnel_routes(node: NodeMesh, version: int) -> list[str]:
    """Return the routes that end with the tunnel's device."""
    peers = _select_version((peer.address for peer in node.peers.values()), version)
    return [f"route {peer} dev {DEVICE} src {node.address} table {TABLE} metric 1 {KEPT}" for peer in peers]


def list_filters(node: NodeMesh, version: int) -> list[str]:
    """Return the rules of iptables that drop what needs no answer to do harm, such as a datagram with a node's address as its source."""
    if node.mesh.stage is not Stage.CLOSED:
        return []
    rules = []
    for uplink in node.uplinks:
        rules.append(f"-i {uplink} -p udp -m udp --dport {node.mesh.port} -j RETURN")
        rules += [f"-s {network} -i {uplink} -j DROP" for network in _list_inner_networks(node, version)]
        rules += [f"-d {subnet} -i {uplink} -j DROP" for subnet in _select_version([node.mesh.subnet], version)]
        for protocol, port in (*(("tcp", port) for port in AGENT_PORTS), ("udp", NETWORK_PORTS)):
            rules.append(f"-i {uplink} -p {protocol} -m {protocol} --dport {port} -m addrtype --dst-type LOCAL -j DROP")
    return rules


def _select_version(networks: Iterable[str], version: int) -> list[str]:
    parsed = (ip_network(network) for network in networks if network)
    return [str(network) for network in parsed if network.version == version]


def _list_inner_networks(node: NodeMesh, version: int) -> list[str]:
    addresses = (*(peer.address for peer in node.peers.values()), *node.mesh.former.values())
    subnet = node.mesh.subnet
    others = (address for address in addresses if not (subnet and ip_address(address) in ip_network(subnet)))
    return _select_version((subnet, *others), version)


def _list_peer_rules(node: NodeMesh, version: int) -> Iterator[str]:
    if node.mesh.vpn:
        # The VPN keeps its own routes. Without them, the default route must not take over.
        for peer in _select_version((peer.address for peer in node.peers.values()), version):
            yield f"pref {TO_VPN} to {peer} lookup main suppress_prefixlength 0"
    if node.mesh.stage is Stage.TRYING:
        yield f"pref {TO_PEERS} ipproto {'1' if version == 4 else '58'} lookup {TABLE}"
    else:
        # A node's address may be its public one, to which the tunnel sends its own packets.
        yield f"pref {TO_PEERS} not iif lo ipproto 17 sport {node.mesh.port} lookup {TABLE}"
        # A firewall that marks a packet has it routed again. The kernel then reads its ports only if a rule without `iif lo` needs them.
        yield f"pref {TO_PEERS} ipproto 17 nop"


def _list_outside_rules(node: NodeMesh, version: int) -> Iterator[str]:
    """In each network of the outside, only a narrower route counts. That is one to the containers of this node."""
    yield f"pref {NOT_OUTSIDE} nop"
    for network in _select_version((*node.neighbours, EVERYWHERE[version]), version):
        length = ip_network(network).prefixlen
        priority = NOT_OUTSIDE + 1 + 2 * (LONGEST_PREFIX - length)
        yield f"pref {priority} to {network} lookup main suppress_prefixlength {length}"
        yield f"pref {priority + 1} to {network} unreachable"


def _list_port_rules(node: NodeMesh, closed: Iterable[Closed], version: int) -> Iterator[str]:
    own = _select_version([node.address], version)
    members = _select_version((member.address for member in node.mesh.members.values()), version)
    for one in closed:
        admitted = [network for network in _select_version(one.admitted, version) if network not in members]
        for port in () if EVERYWHERE[version] in admitted else one.ports:
            answer = f"iif lo ipproto 6 sport {port}"
            yield from (f"pref {TO_ADMITTED} to {network} {answer} lookup main" for network in admitted)
            if one.only_at_node:
                yield from (f"pref {FROM_PORT_AT} from {address} {answer} goto {NOT_OUTSIDE}" for address in own)
            else:
                yield f"pref {FROM_PORT} {answer} goto {NOT_OUTSIDE}"
    # A neighbour in the provider's network can send a packet to any address of this node.
    yield from (f"pref {FROM_ADDRESS} from {subnet} iif lo goto {NOT_OUTSIDE}" for subnet in _select_version([node.mesh.subnet], version))
