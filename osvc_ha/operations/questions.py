"""What a client would ask each node, for each listener and each HTTP route. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from ipaddress import ip_address, ip_network
from typing import NamedTuple, Optional, Tuple

from osvc_ha.cluster.addresses import address_of, is_address, is_loopback, is_unspecified
from osvc_ha.cluster.checks import MONGO_HELLO
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.listeners import Listener, binds_of
from osvc_ha.cluster.our_resources import fronts_of, values_of
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.planner.errors import ConfigError
from osvc_ha.systems.traefik.config import KEYWORDS, Config
from osvc_ha.systems.traefik.plan.ways import ways
from osvc_ha.systems.traefik.state import EntryPoint, Route

# What a server answers without a login. PostgreSQL logs nothing for a client that leaves after it has asked for GSSAPI.
POSTGRES = bytes.fromhex("0000000804d21630")
GREETINGS = {
    "redis": b"PING\r\n",
    "mongo": bytes.fromhex(MONGO_HELLO.split()[-1]),
    "memcached": b"version\r\n",
    **dict.fromkeys(("postgres", "patroni", "repmgr"), POSTGRES),
}
# The alternative of a rule for which a request can be made up: a name, and perhaps a path.
SIMPLE = re.compile(r"[( ]*Host\(`([\w.-]+)`[^()]*\)(?:[) ]*&&[( ]*Path(?:Prefix)?\(`(/[\w./-]*)`\))?[) ]*\Z", re.ASCII)


class Question(NamedTuple):
    """Holds one request. what: the listener or the URL, for people. tls: the server name; None without TLS.

    url: the host and the path of a request by HTTP. greeting: for any other protocol; without one, the server only has to stay connected.
    """

    path: str
    what: str
    node: str
    address: str
    port: int
    tls: Optional[str] = None
    url: Optional[Tuple[str, str]] = None
    greeting: bytes = b""


def list_questions(cluster: Cluster, paths: Collection[str], entry_points: Mapping[str, Collection[EntryPoint]]) -> Iterator[Question]:
    """Yield those for these services. entry_points: the further ones of each Traefik, by its service. A drained node is not asked."""
    nodes = [node for node in cluster.alive() if not cluster.node(node).frozen]
    for listener in (listener for listener in discover(cluster).listeners if listener.path in paths):
        yield from _ask_listener(listener, cluster, nodes)
    for path, config in find_traefiks(cluster):
        points = (EntryPoint(config.entry_point, config.port, config.tls), *entry_points.get(path, ()))
        through = [node for node in nodes if node in cluster.objects[path].scope]
        for route in (route for route in ways(config, cluster).routes if route.path in paths and route.path != path):
            yield from _ask_route(route, points, cluster.objects[path], cluster, through)


def find_traefiks(cluster: Cluster) -> Iterator[Tuple[str, Config]]:
    """Yield each service with the routes of a Traefik, and their keywords. The resource's own status reports a wrong one."""
    for path, service in sorted(cluster.objects.items()):
        if tuple(values_of(service, "traefik", "domain")):
            given = {keyword.name: next(values_of(service, "traefik", keyword.name)).strip('"') for keyword in KEYWORDS}
            try:
                yield path, Config.parse({name: value for name, value in given.items() if value})
            except ConfigError:
                continue


def _ask_listener(listener: Listener, cluster: Cluster, nodes: Collection[str]) -> Iterator[Question]:
    """A listener for replicas closes when none is left, and the service still serves."""
    own, check = _find_address("", cluster.local, cluster), listener.check
    allowed = not listener.allow or _is_among(own, listener.allow)
    if check.replicas or not allowed or _is_among(own, listener.accept_proxy) or not any(map(_has_haproxy, cluster.objects.values())):
        return
    # The check of Patroni has TLS at its own port.
    tls = listener.sni if listener.shares or (listener.check_tls and not check.port) else None
    url = (
        (listener.check_host or listener.sni or cluster.local, listener.http_path) if check.takes_path and not listener.check_cert else None
    )
    greeting = GREETINGS.get(check.name.partition("-")[0], b"")
    for node, binds in fronts_of(cluster).items():
        try:
            bind = (*binds_of(listener, cluster.node(node), cluster.resolved), *binds)[0]
        except ConfigError:
            continue
        if node in nodes and (address := _find_address(bind, node, cluster)):
            yield Question(listener.path, f"port {listener.port}", node, address, listener.port, tls, url, greeting)


def _has_haproxy(service: Object) -> bool:
    return bool(tuple(values_of(service, "haproxy", "bind")))


def _is_among(address: str, networks: Collection[str]) -> bool:
    return is_address(address) and any(ip_address(address) in ip_network(network, strict=False) for network in networks)


def _ask_route(
    route: Route, points: Collection[EntryPoint], traefik: Object, cluster: Cluster, nodes: Collection[str]
) -> Iterator[Question]:
    """TLS options of a router may ask for a client's certificate."""
    simple = next(filter(None, map(SIMPLE.match, route.rule.split("||"))), None)
    point = next((point for point in points if not route.entry_points or point.name in route.entry_points), None)
    if not simple or not point or route.tcp or route.sni or "ClientIP" in route.rule:
        return
    name, page = route.host or simple[1], simple[2] or "/"
    secure = point.tls or route.tls is not None
    for node in nodes:
        if address := _find_address(next(values_of(traefik, "traefikd", "bind", node), ""), node, cluster):
            what = f"http{'s' * secure}://{name}{f':{point.port}' * (point.port not in (80, 443))}{page}"
            yield Question(route.path, what, node, address, point.port, name if secure else None, (name, page))


def _find_address(bind: str, node: str, cluster: Cluster) -> str:
    """Return where this node reaches a proxy that listens at ``bind`` there; "" if it cannot."""
    try:
        own = address_of(cluster.node(node), cluster.resolved)
    except ConfigError:
        return ""
    if bind in ("", "*") or (is_address(bind) and is_unspecified(bind)):
        return own
    return bind if is_address(bind) and (bind == own or (node == cluster.local and is_loopback(bind))) else ""
