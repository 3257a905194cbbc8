"""The way of visitors to a published port, and back. Pure.

A visitor's packets keep their source, so the container sees who calls. Only the kernel's rules for IPv4 can do that. Other callers come
through the network's proxy: the node's containers, as with Docker's own proxy, and visitors by IPv6.

A container answers to the gateway of its own node, but the answer has to leave through the node that the visitor has called. So the
container's node notes which gateway a connection came from, and gives each answer that gateway's hardware address.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from ipaddress import IPv4Network, IPv6Address

from osvc_ha.cluster.networks import PEER_MTU, TCP, Port, Table

from . import Desired

# A container sees each visitor by IPv6 at one of these addresses. They were those of the relays between IPv6 and IPv4, and are no longer
# in use. No allow list has them, and no program takes them for private ones, as some do with every other range that nobody owns.
RELAYS = IPv4Network("192.88.99.0/24")
# The beginnings of the names of Docker's bridges, and of ours.
BRIDGES = ("docker", "br-", "osvc")
PRIVATE = "{ 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16 }"
# The network's proxy listens at this port, and takes from the kernel which port was called.
PROXY_PORT = 65000
# A connection's mark is this and the number of its node. Tailscale and Kubernetes use other bits.
MARK = 0x6F000000
HEADERS = 40
# With the project's subnet at its end, this is where the proxy listens for IPv6. No interface has that address, so nobody can call it.
HIDDEN = IPv6Address("fd6f:7376:63::")
# The first addresses of the range had their own uses.
FIRST_RELAY = int(RELAYS[3])
RELAY_COUNT = int(RELAYS.broadcast_address) - FIRST_RELAY
FRONTEND = """
frontend containers
    bind {resolver}:{port}
    use_backend port%[dst_port]
"""
# The visitors of one /64 share an address. The proxy calls that address, and the kernel makes it the source.
# It calls from the project's gateway, because the kernel may choose that of another project, which can be removed.
IPV6_FRONTEND = """
frontend ipv6
    bind [{hidden}]:{port} transparent
    maxconn 4000
    use_backend port%[dst_port] if {{ src ::1 }}
    default_backend relay

backend relay
    tcp-request content set-dst src,ipmask(32,64),crc32,mod({count}),add({first})
    server kernel 0.0.0.0 source {gateway}
"""


def _list_open(desired: Desired) -> Iterator[tuple[str, Port]]:
    for address, ports in desired.open_ports.items():
        yield from ((address, port) for port in ports)


def list_arriving_rules(table: Table, desired: Desired) -> Iterator[str]:
    """Yield the rules that lead what arrives at a published port of this node to its container."""
    proxy = f"{table.resolver}:{PROXY_PORT}"
    for address, port in _list_open(desired):
        called = _spell_called(port, table.resolver)
        if port.has_version(4) and port.protocol == TCP:
            # Docker parts its bridges, and a bridge sends no frame back to its sender.
            yield from (f'{called} iifname "{name}*" ip saddr {PRIVATE} dnat ip to {proxy}' for name in BRIDGES)
        if port.has_version(4):
            yield f"{called} dnat ip to {address}:{port.inner}"


def list_own_rules(table: Table, desired: Desired) -> Iterator[str]:
    """Yield the same for what the node's own programs send. One of them is the network's proxy."""
    for address, port in _list_open(desired):
        if port.has_version(4):
            yield f"{_spell_called(port, table.resolver)} dnat ip to {address}:{port.inner}"
        yield f"{port.protocol} dport {port.outer} ip daddr {RELAYS} dnat ip to {address}:{port.inner}"


def _spell_called(port: Port, resolver: str) -> str:
    return f"{port.protocol} dport {port.outer} ip daddr != {{ 127.0.0.0/8, {resolver} }} fib daddr type local"


def list_return_rules(table: Table, desired: Desired) -> list[str]:
    """Return the rules that send each answer back through the node that its request came through."""
    macs = {MARK + number: table.find_gateway_mac(node) for number, node in enumerate(table.nodes, 1) if node != desired.local}
    if not macs:
        return []
    on_bridge = f"iifname {desired.config.bridge}"
    marks = ", ".join(f"{mac} : {mark:#x}" for mark, mac in macs.items())
    gateways = ", ".join(f"{mark:#x} : {mac}" for mark, mac in macs.items())
    return [
        # Each packet counts, because a client of UDP keeps its port when it turns to another node.
        f"{on_bridge} ip saddr != {table.subnet} ct direction original ct mark set ether saddr map {{ {marks} }}",
        # A tunnel's complaint about a large answer counts as an answer too, but it has to reach the container.
        f"{on_bridge} ip saddr {table.subnet} ct direction reply ether daddr set ct mark map {{ {gateways} }}",
        f"{on_bridge} tcp flags syn ct mark {min(macs):#x}-{max(macs):#x} tcp option maxseg size set {PEER_MTU - HEADERS}",
    ]


def list_ipv6_rules(table: Table, desired: Desired) -> Iterator[str]:
    """Yield the rules that hand visitors by IPv6 to the proxy. Their packets keep their port, so the node's firewall judges that one."""
    for _, port in _list_open(desired):
        if _takes_ipv6(port):
            called = f"meta nfproto ipv6 {port.protocol} dport {port.outer} fib daddr type local"
            if port.protocol != TCP:
                # Nothing else keeps such a port closed while a container of Compose still has it.
                yield f"{called} socket wildcard 1 return"
            yield f"{called} tproxy ip6 to [{_find_hidden(table)}]:{PROXY_PORT}"


def _takes_ipv6(port: Port) -> bool:
    return port.has_version(6) and not port.hides_clients


def list_source_rules(table: Table, desired: Desired) -> Iterator[str]:
    """Yield the rules for the callers that a container does not see as they are."""
    yield f"ct status dnat ct original ip daddr {RELAYS} oifname {desired.config.bridge} snat ip to ct original ip daddr"
    for address, port in _list_open(desired):
        if port.protocol != TCP:
            # A peer would get its answer from the container itself, and not from the address that it has called.
            callers = "" if port.hides_clients else f"ip saddr {table.subnet} "
            yield f"ct status dnat {callers}ct original ip daddr != {table.subnet} ip daddr {address} udp dport {port.inner} masquerade"


def has_tcp_ports(table: Table) -> bool:
    """Does the proxy have to serve published ports?"""
    return any(port.protocol == TCP for member in table.members.values() for port in member.ports)


def has_udp_by_ipv6(table: Table) -> bool:
    """Does a published port need the proxy for UDP?"""
    return any(port.protocol != TCP and _takes_ipv6(port) for member in table.members.values() for port in member.ports)


def render_udp_proxy(table: Table, node: str) -> str:
    """Return that proxy's settings. They name no port, so no change of the project restarts it."""
    return json.dumps(_describe_ipv6_way(table, node))


def _describe_ipv6_way(table: Table, node: str) -> dict[str, str | int]:
    hidden = str(_find_hidden(table))
    return {"hidden": hidden, "port": PROXY_PORT, "gateway": table.find_gateway(node), "first": FIRST_RELAY, "count": RELAY_COUNT}


def render_frontends(table: Table, node: str, has_ipv6: bool) -> str:
    """Return the proxy's sections for the published ports. It has the closed ones too, to which no rule leads."""
    if not has_tcp_ports(table):
        return ""
    text = FRONTEND.format(resolver=table.resolver, port=PROXY_PORT)
    if has_ipv6:
        text += IPV6_FRONTEND.format(**_describe_ipv6_way(table, node))
    targets = {
        port.outer: f"{table.find_address(member, table.nodes[0])}:{port.inner}"
        for member in table.members.values()
        for port in member.ports
        if port.protocol == TCP
    }
    return text + "".join(f"\nbackend port{outer}\n    server container {target}\n" for outer, target in targets.items())


def _find_hidden(table: Table) -> IPv6Address:
    return HIDDEN + int(table.subnet.network_address)
