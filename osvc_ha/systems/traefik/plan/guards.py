"""How each route reaches another node, so that a client gets the same answer at every node. Pure.

Theory.

1. *A request is passed on only if the client's address decides nothing*, because the serving node sees the entry node in its place. One
   exception: the entry node checks a plain allow list from the labels itself, and says so in its mark.
2. *Otherwise the whole connection is passed on*, by its server name and with a PROXY header. The serving node's Traefik decides alone.
3. *Where that cannot be done, the route is closed*, and a note says why.
4. *The serving node relies on none of this.* It refuses a marked request for each router that reads the address.
5. *Connections cannot go round.* A node that should run the service passes them only to nodes that come after it by name.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from osvc_ha.cluster.alphabets import shown
from osvc_ha.planner.errors import ConfigError, Unfit
from osvc_ha.systems.traefik.state import (
    BY_RULE,
    HIGHEST,
    UP,
    Desired,
    EntryPoint,
    Known,
    Refusal,
    Route,
    Router,
    Table,
    Verdict,
    Version,
    View,
    any_of,
    dotted,
    is_within,
    judge,
    mentioned_in,
    names_of,
    proof_of,
    reads_address,
    refuse_broken,
)

# Its PROXY header has the address of the server in place of the client's.
WRONG_HEADER = (3, 5, 2)
# The entry point of Traefik's API.
API = "traefik"


class Decided(NamedTuple):
    """Holds what the guards have decided.

    routes: with their ways. passable: the routes whose connections another node may pass to this one, with their entry point.
    """

    routes: tuple[Route, ...]
    passable: tuple[tuple[Route, EntryPoint], ...]
    notes: tuple[str, ...]


def decide(routes: Sequence[Route], desired: Desired, known: Known, sources: tuple[str, ...], version: Version) -> Decided:
    """Decide how each route is passed on. sources: the addresses from which this node connects to the others."""
    ways = _Ways(routes, desired, known, sources, version)
    for route in routes:
        if not route.url and desired.addresses:
            ways.choose(route)
    return Decided(tuple(ways.chosen.get(_key(route), route) for route in routes), tuple(ways.passable), tuple(dict.fromkeys(ways.notes)))


def _key(route: Route) -> tuple[str, str]:
    return route.path, route.name


def common_names(route: Route) -> frozenset[str]:
    """Return the names under which every node knows it; none when its rule matches any name."""
    names = names_of(route.rule)
    return frozenset({route.host}) if route.host and names else names


class _Ways:
    """Collects the routes whose way is not the usual one."""

    def __init__(self, routes: Sequence[Route], desired: Desired, known: Known, sources: tuple[str, ...], version: Version) -> None:
        self._routes = routes
        self._desired = desired
        self._sources = sources
        self._version = version
        self._points = {entry_point.name: entry_point for entry_point in known.entry_points}
        settings = desired.settings
        self._hop = self._points.get(settings.entry_point, EntryPoint(settings.entry_point, settings.port, settings.tls))
        self._by_name: dict[str, list[Route]] = {}
        self._groups: dict[tuple[str, str], tuple[list[Route], str]] = {}
        self.chosen: dict[tuple[str, str], Route] = {}
        self.passable: list[tuple[Route, EntryPoint]] = []
        self.notes: list[str] = []

    def choose(self, route: Route) -> None:
        """Find the way of a route, and of those that share a connection with it."""
        if _key(route) in self.chosen:
            return
        point = self._point(route)
        if point is None:
            why = f"the port of its entry point {shown(route.entry_points[0])} is unknown"
            self._close(route, f"{why}; give Traefik that entry point and set api, or add {self._hop.name} to the router's entrypoints")
        elif point.redirects and point is not self._hop:
            self._close(route, "")
        elif route.guard or route.inexact or route.sni or self._shut_out(route):
            self._choose_guarded(route, point)
        else:
            self._pass_requests(route, point)

    def _choose_guarded(self, route: Route, point: EntryPoint) -> None:
        group, obstacle = self._group(route, point)
        distrust = obstacle or self._distrust(point)
        # Another node may have other settings, and pass connections on although this one does not.
        exposed = not obstacle and bool(point.proxy) and bool(route.guard or route.allow)
        if exposed:
            self.passable.extend((route, point) for route in group)
        if not distrust:
            for candidate in group:
                self._pass_connections(candidate, point)
        elif route.guard or exposed:
            reason = route.guard or "its allow list reads the client's address"
            for candidate in group if exposed else (route,):
                self._close(candidate, f"{reason if candidate is route else f'it shares a name with {route.name}'}, and {distrust}")
        else:
            self._pass_requests(route, point)
            absent = ", ".join(self._shut_out(route))
            if absent:
                self.notes.append(
                    f"{route.path}: the allow list of the router {route.name} lets in only clients who enter at the node that runs the "
                    f"service; add the nodes ({absent}), for osvc_ha checks the clients of the others by the same list"
                )

    def _pass_requests(self, route: Route, point: EntryPoint) -> None:
        if point is not self._hop:
            self.chosen[_key(route)] = replace(route, via=point._replace(tls=point.tls or route.tls is not None))

    def _pass_connections(self, route: Route, point: EntryPoint) -> None:
        after = self._desired.local if route.here == UP and not route.leaving else ""
        nodes = tuple(node for node in route.nodes if node > after and node in self._desired.addresses)
        names = common_names(route)
        via = None if point is self._hop else point
        passed = tuple(sorted(names)) if nodes else ()
        self.chosen[_key(route)] = replace(route, nodes=nodes, leaving=False, via=via, passed=passed, unheard=())
        who = f"{route.path}: the router {route.name} gets whole connections from other nodes, so"
        for name in sorted(names_of(route.rule) - names):
            self.notes.append(f"{who} {name} is served only while the service runs here; give it a rule without the node's name")
        for other in self._points.values():
            named = other.name in route.entry_points if route.entry_points else other.tls and other.name != API
            if named and other is not point and not other.redirects:
                self.notes.append(f"{who} at {other.name} only a node that runs the service serves it; give each entry point a router")

    def _close(self, route: Route, why: str) -> None:
        self.chosen[_key(route)] = replace(route, nodes=(), leaving=False, unheard=())
        if why:
            self.notes.append(f"{route.path}: the router {route.name} is not offered through other nodes: {why}")

    def _point(self, route: Route) -> EntryPoint | None:
        """Return where the other node has this router."""
        if not route.entry_points or self._hop.name in route.entry_points:
            return self._hop
        # The port of the nodes can belong to another entry point only inside of a container, which publishes it as another one.
        found = [
            point for point in map(self._points.get, route.entry_points) if point and point.port not in (0, self._desired.settings.port)
        ]
        return min(found, key=lambda entry_point: entry_point.redirects, default=None)

    def _shut_out(self, route: Route) -> list[str]:
        """Return the nodes' addresses that an allow list refuses."""
        nodes = self._desired.numbers if route.allow else ()
        return [address for address in nodes if not all(is_within(address, tuple(source.split(","))) for source in route.allow)]

    def _group(self, route: Route, point: EntryPoint) -> tuple[list[Route], str]:
        """Return the routes that share server names with this one, and why their connections cannot be passed on; "" when they can."""
        if not (point.tls or route.tls is not None) or (point is self._hop and not self._desired.settings.tls):
            return [route], "only a connection with TLS can be passed on with that address; turn TLS on"
        if _key(route) not in self._groups:
            group = self._sharing(route, point)
            found = group, next(filter(None, (self._obstacle(route, candidate, point) for candidate in group)), "")
            self._groups.update(
                {_key(candidate): found for candidate in group if candidate.path == route.path and self._point(candidate) is point}
            )
        return self._groups[_key(route)]

    def _sharing(self, route: Route, point: EntryPoint) -> list[Route]:
        if not self._by_name:
            for candidate in self._routes:
                for name in mentioned_in(candidate.rule):
                    self._by_name.setdefault(name, []).append(candidate)
        group = [route]
        keys = {_key(route)}
        names: set[str] = set()
        for member in group:
            new = mentioned_in(member.rule) - names if member.path == route.path else frozenset()
            names |= new
            for candidate in self._named(new, point):
                if _key(candidate) not in keys:
                    keys.add(_key(candidate))
                    group.append(candidate)
        return group

    def _named(self, names: frozenset[str], point: EntryPoint) -> Iterator[Route]:
        """Yield the routes for which this node would end TLS under one of these names."""
        for name in sorted(names):
            for route in self._by_name[name]:
                if point.name in (route.entry_points or (point.name,)) and (point.tls or route.tls is not None):
                    yield route

    def _obstacle(self, route: Route, other: Route, point: EntryPoint) -> str:
        passed = "a connection is passed on with that address by its name alone"
        if other.path != route.path or other.url or self._point(other) is not point:
            return f"{passed}, which the router {other.name} of {other.path} has, too; give it a name of its own"
        return "" if names_of(other.rule) else f"{passed}; limit the rule of {other.name} to names, by Host()"

    def _distrust(self, point: EntryPoint) -> str:
        """Return why the other nodes would not believe this one's PROXY header. They are taken to have the settings of this one."""
        if self._version == WRONG_HEADER:
            return f"Traefik {dotted(WRONG_HEADER)} passes on a wrong address; upgrade it"
        if point.name not in self._points:
            return "it is unknown whether Traefik takes that address from other nodes; set api, or name the middleware in neutral"
        strange = [address for address in self._sources if not is_within(address, point.proxy)]
        if not strange:
            return ""
        return (
            f"Traefik does not take that address from {', '.join(strange)}; "
            f"add every node to entryPoints.{point.name}.proxyProtocol.trustedIPs, and restart Traefik on each"
        )


# The requests from other nodes that this one refuses, because a router here would take the other node for the client.
#
# For a router in the labels of a service that is so before its container starts. Any other router is known once Traefik's API shows it.

EVERY_REQUEST = "PathPrefix(`/`)"


def of_routes(routes: Sequence[Route], passable: Sequence[tuple[Route, EntryPoint]]) -> Iterator[Refusal]:
    """The entry node has the same rule, and tries it with the client's own address."""
    alone = {(route.path, route.name) for route, _ in passable}
    for route in routes:
        # A rule for the nodes' network would else take the requests of another service with that name, also where its own does not run.
        waits = route.guard and not route.here and not route.url and (route.path, route.name) not in alone and reads_address(route.rule)
        if (route.guard or route.allow) and not route.tcp and not waits:
            proof = "" if route.guard else proof_of(route.allow)
            yield Refusal(route.rule, route.ceiling or route.priority, route.entry_points, route.tls is not None, proof)


def of_strange_nodes(passable: Sequence[tuple[Route, EntryPoint]], desired: Desired) -> tuple[list[Refusal], list[str]]:
    """Return the refusals for nodes that Traefik does not trust.

    Traefik skips the PROXY header of a node that it does not trust, such as a new one, and takes that node for the client.
    """
    refusals = []
    notes = []
    for route, point in passable:
        strange = tuple(number for number in desired.numbers if number in desired.addresses.values() and not is_within(number, point.proxy))
        if strange:
            rule = any_of("Host", sorted(common_names(route) | names_of(route.rule)))
            refusals.append(Refusal(rule, max(HIGHEST, route.priority), (point.name,), True, clients=strange))
            notes.append(
                f"{route.path}: this node refuses its clients who enter at {', '.join(strange)}; "
                f"add that to entryPoints.{point.name}.proxyProtocol.trustedIPs, and restart Traefik"
            )
    return refusals, notes


def of_other_routers(view: View, ours: Sequence[Refusal], routes: Sequence[Route], desired: Desired) -> tuple[list[Refusal], list[str]]:
    """Return the refusals for the routers in force that no refusal covers yet: of files, of other containers, or with older labels than the
    config's."""
    covered: dict[tuple[str, str], Refusal] = {(refusal.rule, refusal.proof): refusal for refusal in ours}
    foreseen = {(name, refusal.proof) for refusal in ours for name in mentioned_in(refusal.rule)}
    offered = frozenset(name for route in routes if not route.url and not route.passed for name in mentioned_in(route.rule))
    refusals = []
    notes = []
    for router in view.routers:
        verdict = verdict_of(router.middlewares, view.middlewares, desired.neutral)
        guard = BY_RULE if router.by_address else verdict.guard
        proof = "" if guard else proof_of(verdict.allow)
        same = covered.get((router.rule, proof))
        if not (guard or proof) or (same and _covers(same, router)):
            continue
        refusals.append(Refusal(_rule(router), router.priority, router.entry_points, router.tls, proof, version_2=router.version_2))
        names = mentioned_in(router.rule)
        if not any((name, proof) in foreseen for name in names) and _is_asked(names, offered, desired.settings.search):
            why = guard or "its allow list is not that in the labels of a service"
            notes.append(f"{shown(router.name)}: this router of Traefik gets no requests through other nodes: {why}")
    return refusals, notes


def verdict_of(names: Sequence[str], table: Table, neutral: tuple[str, ...]) -> Verdict:
    """Return what cannot be judged is a guard."""
    try:
        verdict = judge(names, table, neutral)
    except ConfigError:
        return Verdict(guard="its middlewares cannot be read")
    if verdict.unknown and not verdict.guard:
        return verdict._replace(guard=f"the middleware {shown(verdict.unknown[0])} is unknown here and may read the client's address")
    return verdict


def _covers(refusal: Refusal, router: Router) -> bool:
    everywhere = not refusal.entry_points or set(router.entry_points) <= set(refusal.entry_points)
    return everywhere and refusal.priority >= router.priority and not router.version_2


def _is_asked(names: frozenset[str], offered: frozenset[str], search: str) -> bool:
    """Would another node send requests for one of these names?"""
    return bool(names & offered) or any(search and name.partition(".")[2] == search for name in names)


def _rule(router: Router) -> str:
    """The entry node may not have this router, so a client whom its rule is meant for must not reach another one of that name here."""
    rule = router.rule.translate({ord(space): " " for space in "\n\r\t"})
    try:
        refuse_broken(rule)
    except Unfit:
        return any_of("Host", sorted(filter(str.isprintable, mentioned_in(rule)))) or EVERY_REQUEST
    return (router.by_address and any_of("Host", sorted(names_of(rule)))) or rule
