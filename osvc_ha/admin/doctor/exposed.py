"""Finds data services that accept clients without a login at an address other than loopback.

Only this node's own address is tested, at the ports in its services' resources. Nothing is changed.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from osvc_ha.admin.doctor.used import Keywords
from osvc_ha.agents.sources.surroundings import resolve_addresses
from osvc_ha.cluster.addresses import address_of, is_loopback
from osvc_ha.cluster.node_ports import is_private
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.registry import find_systems, load_part, load_system
from osvc_ha.planner.values import joined

PART = "strangers"
# The systems with a file strangers.py, whose servers can be tested.
SYSTEMS = find_systems(PART)


@dataclass(frozen=True)
class ServerPort:
    """One port to test. server: the program. keyword: the one that enables the login."""

    system: str
    service: str
    server: str
    port: int
    keyword: str


def list_server_ports(system: str, service: str, keywords: Keywords) -> Iterator[ServerPort]:
    """Yield the ports of one resource."""
    for port in load_system(system).requires.ports:
        number = keywords.get(port.keyword, "")
        if port.login and number.isascii() and number.isdigit():
            yield ServerPort(system, service, port.server, int(number), port.login)


def find_open_servers(cluster: Cluster, found: Mapping[str, Mapping[str, tuple[Keywords, ...]]], host: Host) -> tuple[str, ...]:
    """Return a sentence for each open server. found: system -> service -> the keywords of its resources here."""
    address = _find_own_address(cluster, host)
    if address is None:
        return ()
    return tuple(
        f"{server_port.server} of {server_port.service} accepts clients at {joined(address, server_port.port)} without a login; "
        f"set its {server_port.keyword}"
        for system, path, keywords in _list_resources(found)
        if _is_asked(system, path, cluster)
        for server_port in list_server_ports(system, path, keywords)
        if _answers_without_login(server_port, address, host)
    )


def list_unasked(cluster: Cluster, found: Mapping[str, Mapping[str, tuple[Keywords, ...]]], host: Host) -> tuple[str, ...]:
    """Return the services with a server that ``find_open_servers`` does not ask."""
    can_ask = _find_own_address(cluster, host) is not None
    unasked = {
        path
        for system, path, _ in _list_resources(found)
        if load_system(system).requires.ports and not (can_ask and _is_asked(system, path, cluster))
    }
    return tuple(sorted(unasked))


def _list_resources(found: Mapping[str, Mapping[str, tuple[Keywords, ...]]]) -> Iterator[tuple[str, str, Keywords]]:
    for system, services in found.items():
        for path, resources in services.items():
            yield from ((system, path, keywords) for keywords in resources)


def _is_asked(system: str, path: str, cluster: Cluster) -> bool:
    """Are a service's servers tested? A private store needs no login: the check of the node ports looks at its firewall rules."""
    return system in SYSTEMS and not (path in cluster.objects and is_private(cluster.objects[path]))


def _find_own_address(cluster: Cluster, host: Host) -> str | None:
    """Return the address at which strangers would reach this node; None if it is unknown, or loopback."""
    try:
        node = cluster.node(cluster.local)
        resolved = cluster.resolved
        if not resolved and not node.address:
            resolved = resolve_addresses([node.name], host)
        address = address_of(node, resolved)
    except ConfigError:
        return None
    return address if address and not is_loopback(address) else None


def _answers_without_login(server_port: ServerPort, address: str, host: Host) -> bool:
    asked: bool = load_part(server_port.system, PART).answers(server_port.server, address, server_port.port, host)
    return asked
