"""What a client would ask each node, for each listener. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from ipaddress import ip_address, ip_network

from osvc_ha.cluster.addresses import is_address
from osvc_ha.cluster.checks import MONGO_HELLO, POSTGRES_GREETING
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.listeners import Listener, binds_of
from osvc_ha.cluster.our_resources import fronts_of, values_of
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.planner.errors import ConfigError
from osvc_ha.plugins.questions import Question, find_address, list_asked_nodes

# What a server answers without a login.
GREETINGS = {
    "redis": b"PING\r\n",
    "mongo": bytes.fromhex(MONGO_HELLO.split()[-1]),
    "memcached": b"version\r\n",
    **dict.fromkeys(("postgres", "patroni", "repmgr"), POSTGRES_GREETING),
}


def list_listener_questions(cluster: Cluster, paths: Collection[str]) -> Iterator[Question]:
    """Yield the questions for the listeners of these services."""
    for listener in discover(cluster).listeners:
        if listener.path in paths:
            yield from _list_questions_for(listener, cluster, list_asked_nodes(cluster))


def _list_questions_for(listener: Listener, cluster: Cluster, nodes: Collection[str]) -> Iterator[Question]:
    """Yield a listener's question for each of these nodes.

    A listener for replicas closes when none is left, and the service still serves.
    """
    own = find_address("", cluster.local, cluster)
    check = listener.check
    allowed = not listener.allow or _is_among(own, listener.allow)
    if check.replicas or not allowed or _is_among(own, listener.accept_proxy) or not any(map(_has_haproxy, cluster.objects.values())):
        return
    # The check of Patroni has TLS at its own port.
    tls = listener.sni if listener.shares or (listener.check_tls and not check.port) else None
    url = None
    if check.takes_path and not listener.check_cert:
        url = (listener.check_host or listener.sni or cluster.local, listener.http_path)
    greeting = GREETINGS.get(check.name.partition("-")[0], b"")
    for node, binds in fronts_of(cluster).items():
        try:
            bind = (*binds_of(listener, cluster.node(node), cluster.resolved), *binds)[0]
        except ConfigError:
            continue
        address = find_address(bind, node, cluster) if node in nodes else None
        if address:
            yield Question(listener.path, f"port {listener.port}", node, address, listener.port, tls, url, greeting)


def _has_haproxy(service: Object) -> bool:
    return bool(tuple(values_of(service, "haproxy", "bind")))


def _is_among(address: str, networks: Collection[str]) -> bool:
    return is_address(address) and any(ip_address(address) in ip_network(network, strict=False) for network in networks)
