"""What a client would ask each node, for each HTTP route."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from contextlib import suppress

from osvc_ha.cluster.our_resources import values_of
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError, ObserveError
from osvc_ha.plugins.questions import PlannedPorts, Question, find_address, list_asked_nodes

from .config import KEYWORDS, Config
from .plan.ways import ways
from .state import EntryPoint, Route, contents_of

# The alternative of a rule for which a request can be made up: a name, and perhaps a path.
SIMPLE = re.compile(r"[( ]*Host\(`([\w.-]+)`[^()]*\)(?:[) ]*&&[( ]*Path(?:Prefix)?\(`(/[\w./-]*)`\))?[) ]*\Z", re.ASCII)


def list_questions(cluster: Cluster, paths: Collection[str], planned: PlannedPorts, host: Host) -> Iterator[Question]:
    """Yield those for the routes of these services."""
    for path, config in _find_traefiks(cluster):
        points = [EntryPoint(config.entry_point, config.port, config.tls)]
        if path in planned:
            points += (EntryPoint(name, port, False) for name, port in planned[path].items())
        else:
            with suppress(ObserveError):
                points += contents_of(host.read(config.target)).known.entry_points
        through = [node for node in list_asked_nodes(cluster) if node in cluster.objects[path].scope]
        for route in (route for route in ways(config, cluster).routes if route.path in paths and route.path != path):
            yield from _ask_route(route, points, cluster.objects[path], cluster, through)


def _find_traefiks(cluster: Cluster) -> Iterator[tuple[str, Config]]:
    """Yield each service with the routes of a Traefik, and their keywords. The resource's own status reports a wrong one."""
    for path, service in sorted(cluster.objects.items()):
        if tuple(values_of(service, "traefik", "domain")):
            given = {keyword.name: next(values_of(service, "traefik", keyword.name)).strip('"') for keyword in KEYWORDS}
            try:
                yield path, Config.parse({name: value for name, value in given.items() if value})
            except ConfigError:
                continue


def _ask_route(
    route: Route, points: Collection[EntryPoint], traefik: Object, cluster: Cluster, nodes: Collection[str]
) -> Iterator[Question]:
    """TLS options of a router may ask for a client's certificate."""
    simple = next(filter(None, map(SIMPLE.match, route.rule.split("||"))), None)
    point = next((point for point in points if not route.entry_points or point.name in route.entry_points), None)
    if not simple or not point or route.tcp or route.sni or "ClientIP" in route.rule:
        return
    name = route.host or simple[1]
    page = simple[2] or "/"
    secure = point.tls or route.tls is not None
    scheme = "https" if secure else "http"
    port = "" if point.port in (80, 443) else f":{point.port}"
    for node in nodes:
        if address := find_address(next(values_of(traefik, "traefikd", "bind", node), ""), node, cluster):
            what = f"{scheme}://{name}{port}{page}"
            yield Question(route.path, what, node, address, point.port, name if secure else None, (name, page))
