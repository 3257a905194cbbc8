"""The ports that the kernel of every node forwards to the containers of a project. Pure.

A visitor's packets keep their source, so the container sees who calls. Only the kernel's rules for IPv4 can do that. Other callers come
through the network's proxy: the node's containers, as with Docker's own proxy, and visitors by IPv6.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from ipaddress import IPv4Network

from osvc_ha.cluster.bindings import beside
from osvc_ha.cluster.labels import ENABLE
from osvc_ha.cluster.networks import ONE, TCP, Member, Port, Table
from osvc_ha.cluster.types import Cluster

# A container sees each visitor by IPv6 at one of these addresses. They were those of the relays between IPv6 and IPv4, and are no longer
# in use. No allow list has them, and no program takes them for private ones, as some do with every other range that nobody owns.
STAND_INS = IPv4Network("192.88.99.0/24")
# The beginnings of the names of Docker's bridges, and of ours.
BRIDGES = ("docker", "br-", "osvc")
PRIVATE = "{ 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16 }"
# The network's proxy listens at this port, and takes from the kernel which port was called.
PROXY_PORT = 65000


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


def list_arriving_rules(ports: Iterable[Port], address: str, resolver: str) -> Iterator[str]:
    """Yield the rules of nftables that lead what arrives at these ports of a node to a container."""
    for port in (port for port in ports if port.has_version(4)):
        called = _spell_called(port, resolver)
        if port.protocol == TCP:
            # Docker parts its bridges, and a bridge sends no frame back to its sender.
            yield from (f'{called} iifname "{name}*" ip saddr {PRIVATE} dnat ip to {resolver}:{PROXY_PORT}' for name in BRIDGES)
        yield f"{called} dnat ip to {address}:{port.inner}"


def list_own_rules(ports: Iterable[Port], address: str, resolver: str) -> Iterator[str]:
    """Yield the same for what the node's own programs send. One of them is the network's proxy."""
    for port in ports:
        if port.has_version(4):
            yield f"{_spell_called(port, resolver)} dnat ip to {address}:{port.inner}"
        if port.protocol == TCP:
            yield f"tcp dport {port.outer} ip daddr {STAND_INS} dnat ip to {address}:{port.inner}"


def _spell_called(port: Port, resolver: str) -> str:
    return f"{port.protocol} dport {port.outer} ip daddr != {{ 127.0.0.0/8, {resolver} }} fib daddr type local"
