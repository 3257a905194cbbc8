"""Which services there are, and where each can be reached from this node. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from ipaddress import ip_address, ip_network
from typing import NamedTuple

from osvc_ha.cluster.addresses import address_of
from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.labels import Placement, discover, placement_of
from osvc_ha.cluster.listeners import Listener, binds_of
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.values import is_address, joined
from osvc_ha.systems.traefik.config import Config
from osvc_ha.systems.traefik.state import STARTING, UP, Route, Table

from .routes import Entrance, routes_of


class Ways(NamedTuple):
    """Holds the ways to each service.

    routes: of all services. addresses: other node -> address. wrong: service with a mistake in its labels -> the others that run it.
    own: this node's address. here: service -> how it is on this node. middlewares: those in the labels of all services.
    """

    routes: tuple[Route, ...]
    addresses: Mapping[str, str]
    wrong: Mapping[str, tuple[str, ...]]
    problems: tuple[str, ...]
    own: str
    here: Mapping[str, str]
    middlewares: Table


def ways(config: Config, cluster: Cluster) -> Ways:
    """Return what the labels and the placement ask for."""
    addresses, problems = addresses_of(cluster)
    entrances = _Entrances(config, cluster)
    labelled = {path: routes_of(owner, cluster.local, config, entrances.entrance) for path, owner in sorted(cluster.objects.items())}
    definers: dict[str, list[str]] = {}
    for path, found in labelled.items():
        for name in found.middlewares:
            definers.setdefault(name, []).append(path)
    routes: list[Route] = []
    wrong: dict[str, tuple[str, ...]] = {}
    here: dict[str, str] = {}
    for path, found in labelled.items():
        problems.extend((*found.problems, *_defined_elsewhere(path, found.routes, cluster, definers)))
        if found.routes or found.wrong:
            owner = cluster.objects[path]
            placed = {node: placement_of(owner, cluster.nodes[node]) for node in owner.scope if node in cluster.nodes}
            nodes = _elsewhere(placed, cluster.local)
            here[path] = _here(owner, placed, cluster.local)
            leaving = placed.get(cluster.local) is Placement.DRAIN and Placement.READY in placed.values()
            # HAProxy would close the connection then, which Traefik calls 502 and not 503.
            absent = set(placed.values()) <= {Placement.MAINT}
            unheard = tuple(node for node in placed if node not in owner.instances and not cluster.nodes[node].alive)
            routes.extend(
                replace(route, absent=absent and not (config.relay and unheard))
                if route.url
                else replace(route, nodes=nodes, leaving=leaving, here=here[path], unheard=unheard)
                for route in found.routes
            )
            wrong.update({path: nodes} if found.wrong else {})
    middlewares = {name: labelled[paths[0]].middlewares[name] for name, paths in definers.items()}
    own = addresses.pop(cluster.local, cluster.local)
    return Ways(tuple(routes), addresses, wrong, tuple(problems), own, here, middlewares)


def addresses_of(cluster: Cluster) -> tuple[dict[str, str], list[str]]:
    """Return the nodes with their addresses, and what to do about those without."""
    known: dict[str, str] = {}
    problems: list[str] = []
    for name in sorted(cluster.nodes):
        try:
            known[name] = address_of(cluster.nodes[name], cluster.resolved)
        except ConfigError as error:
            problems.extend([f"{error}; until then no request is passed on to it"] if name != cluster.local else [])
    return known, problems


def _elsewhere(placed: Mapping[str, Placement], local: str) -> tuple[str, ...]:
    """Return the other nodes that run a service.

    One that is about to stop it counts as long as there is no other: the service still answers.
    """
    ready = tuple(node for node, placement in placed.items() if placement is Placement.READY and node != local)
    return ready or tuple(node for node, placement in placed.items() if placement is Placement.DRAIN and node != local)


def _here(owner: Object, placed: Mapping[str, Placement], local: str) -> str:
    if placed.get(local, Placement.MAINT) is not Placement.MAINT:
        return UP
    return STARTING if local in owner.instances and owner.instances[local].starting else ""


def _defined_elsewhere(path: str, routes: Sequence[Route], cluster: Cluster, definers: Mapping[str, list[str]]) -> Iterator[str]:
    """Traefik knows a middleware of another container only while that one runs on its node."""
    for route in routes:
        for name in route.foreign:
            others = definers.get(name, [])
            there = {node for other in others for node in cluster.objects[other].placed()}
            lacking = [node for node in cluster.objects[path].placed() if node not in there] if others else []
            if lacking:
                yield (
                    f"{path}: the router {route.name} is not served on {' '.join(lacking)}, because {others[0]} defines its middleware "
                    f"{shown(name)} and does not run there; define the middleware in a file of Traefik, or in the labels of both"
                )


class _Entrances:
    """The ports of HAProxy for services that are no containers. Read when the first one needs it, which takes time in a large cluster."""

    def __init__(self, config: Config, cluster: Cluster) -> None:
        self._config = config
        self._cluster = cluster
        self._ports: dict[str, dict[int, Listener]] | None = None

    def entrance(self, path: str, port: int) -> Entrance:
        """Return where this node's HAProxy leads to the service. ConfigError with the way out when it has no such port."""
        if self._ports is None:
            self._ports = {}
            for candidate in discover(self._cluster, self._cluster.containers).listeners:
                self._ports.setdefault(candidate.path, {})[candidate.port] = candidate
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
        proxy = is_address(at) and any(ip_address(at) in ip_network(source) for source in listener.accept_proxy)
        return Entrance(joined(at, listener.port), listener.allow, proxy)
