"""Which services there are, and where each can be reached from this node. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from ipaddress import ip_address, ip_network
from typing import Dict, List, NamedTuple, Optional, Tuple

from osvc_ha.cluster.addresses import address_of
from osvc_ha.cluster.labels import Placement, discover, placement_of
from osvc_ha.cluster.listeners import Listener
from osvc_ha.cluster.listening import binds_of
from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.values import is_address, joined
from osvc_ha.systems.traefik.config import Config
from osvc_ha.systems.traefik.state import Route

from .routes import Entrance, routes_of


class Ways(NamedTuple):
    """routes: of all services. addresses: other node -> address. wrong: service with a mistake in its labels -> the others that run it."""

    routes: Tuple[Route, ...]
    addresses: Mapping[str, str]
    wrong: Mapping[str, Tuple[str, ...]]
    problems: Tuple[str, ...]


def ways(config: Config, cluster: Cluster) -> Ways:
    """What the labels and the placement ask for."""
    addresses, problems = _addresses(cluster)
    doors = _Doors(config, cluster)
    routes: List[Route] = []
    wrong: Dict[str, Tuple[str, ...]] = {}
    for path, owner in sorted(cluster.objects.items()):
        found = routes_of(owner, cluster.local, config.domain, doors.entrance)
        if found.routes or found.wrong:
            placed = {node: placement_of(owner, cluster.nodes[node]) for node in owner.scope if node in cluster.nodes}
            nodes = _elsewhere(placed, cluster.local)
            leaving = placed.get(cluster.local) is Placement.DRAIN and Placement.READY in placed.values()
            # HAProxy would close the connection then, which Traefik calls 502 and not 503.
            absent = set(placed.values()) <= {Placement.MAINT}
            routes.extend(replace(one, absent=absent) if one.url else replace(one, nodes=nodes, leaving=leaving) for one in found.routes)
            wrong.update({path: nodes} if found.wrong else {})
            problems.extend(found.problems)
            problems.extend(f"{path}: {words}" for words in _closed_to_nodes(found.routes, addresses))
    return Ways(tuple(routes), {name: address for name, address in addresses.items() if name != cluster.local}, wrong, tuple(problems))


def _addresses(cluster: Cluster) -> Tuple[Dict[str, str], List[str]]:
    """The nodes with their addresses, and what to do about those without."""
    known: Dict[str, str] = {}
    problems: List[str] = []
    for name in sorted(cluster.nodes):
        try:
            known[name] = address_of(cluster.nodes[name], cluster.resolved)
        except ConfigError as error:
            problems.extend([f"{error}; until then no request is passed on to it"] if name != cluster.local else [])
    return known, problems


def _elsewhere(placed: Mapping[str, Placement], local: str) -> Tuple[str, ...]:
    """The other nodes that run a service. One that is about to stop it counts as long as there is no other: the service still answers."""
    ready = tuple(node for node, placement in placed.items() if placement is Placement.READY and node != local)
    return ready or tuple(node for node, placement in placed.items() if placement is Placement.DRAIN and node != local)


def _closed_to_nodes(routes: Tuple[Route, ...], addresses: Mapping[str, str]) -> Iterator[str]:
    """A warning for each allow list that shuts out the other nodes: the container sees them, and not their clients."""
    for route in routes:
        networks = [ip_network(one) for one in ",".join(route.allow).split(",") if one] if not route.url else []
        known = [ip_address(address) for address in addresses.values() if is_address(address)] if networks else []
        absent = [str(one) for one in known if not any(one in network for network in networks)]
        if absent:
            yield (
                f"the allow list of the router {route.name} lets in only clients who enter at the node that runs the service; "
                f"add the nodes ({', '.join(absent)}), for osvc_ha checks the clients of the others by the same list"
            )


class _Doors:
    """The ports of HAProxy for services that are no containers. Read when the first one needs it, which takes time in a large cluster."""

    def __init__(self, config: Config, cluster: Cluster) -> None:
        self._config, self._cluster = config, cluster
        self._ports: Optional[Dict[str, Dict[int, Listener]]] = None

    def entrance(self, path: str, port: int) -> Entrance:
        """Where this node's HAProxy leads to the service. ConfigError with the way out when it has no such port."""
        if self._ports is None:
            self._ports = {}
            for one in discover(self._cluster, self._cluster.containers).listeners:
                self._ports.setdefault(one.path, {})[one.port] = one
        ports = self._ports.get(path, {})
        if port not in ports and (port or len(ports) != 1):
            there = f"it has {', '.join(map(str, ports))}" if ports else "it has none"
            label = "traefik.http.services.<name>.loadbalancer.server.port"
            raise ConfigError(
                f"in [env], labels of Traefik need a port at HAProxy (osvc.l4.port), and {there}; name one of them by {label}"
            )
        listener = ports[port or next(iter(ports))]
        binds = binds_of(listener, self._cluster.node(self._cluster.local), self._cluster.resolved)
        at = binds[0] if binds and self._config.listener not in binds else self._config.listener
        # A connection to an address of this node comes from that address.
        proxy = is_address(at) and any(ip_address(at) in ip_network(one) for one in listener.accept_proxy)
        return Entrance(joined(at, listener.port), listener.allow, proxy)
