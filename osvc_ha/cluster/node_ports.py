"""The ports of a service that only the nodes may reach, by ``osvc.nodes_only`` in its [env]. Pure; machine/firewall.py closes them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import List, NamedTuple, Optional, Tuple

from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.listeners import Listener
from osvc_ha.cluster.types import Cluster, Object, filled
from osvc_ha.planner import values
from osvc_ha.planner.errors import ConfigError, Unfit

NODES_ONLY = "osvc.nodes_only"
ALLOW = f"{NODES_ONLY}.allow"
# The value by which a person says that the ports are open on purpose.
OPEN = "none"


class Restriction(NamedTuple):
    """Says who may reach some TCP ports. cluster: its id. sources: addresses, networks and host names."""

    cluster: str
    path: str
    ports: Sequence[int]
    sources: Sequence[str]


def read_words(service: Object, label: str) -> List[str]:
    """Return the words of a label in [env]."""
    return filled(service.env.get(label, ""), service).strip("\"'").replace(",", " ").split()


def read_restriction(service: Object, cluster: Cluster, listeners: Iterable[Listener]) -> Optional[Restriction]:
    """Return what a service's labels ask for; None if they close no port. ConfigError for a wrong label."""
    words = read_words(service, NODES_ONLY)
    if words in ([], [OPEN]):
        return None
    for word in words:
        if not values.is_whole(word) or not 0 < int(word) < 65536:
            raise ConfigError(f"{service.path}: {NODES_ONLY} has {shown(word)}; write TCP ports from 1 to 65535, or {OPEN}")
    ports = sorted(set(map(int, words)))
    for listener in listeners:
        if listener.port in ports:
            why = f"which is the clients' port of {listener.key}; choose another port, or write {OPEN}"
            raise ConfigError(f"{service.path}: {NODES_ONLY} has {listener.port}, {why}")
    nodes = filter(None, (node.address or cluster.resolved.get(name) for name, node in cluster.nodes.items()))
    return Restriction(cluster.id, service.path, ports, sorted({*nodes, *_read_allowed(service)}))


def read_restrictions(cluster: Cluster, listeners: Sequence[Listener]) -> Tuple[List[Restriction], dict[str, str]]:
    """Return the restrictions of the services that may run on this node, and the mistakes by service."""
    found, mistakes = [], {}
    for path, service in sorted(cluster.objects.items()):
        try:
            if cluster.local in service.scope and (restriction := read_restriction(service, cluster, listeners)):
                found.append(restriction)
        except ConfigError as error:
            mistakes[path] = str(error)
    return found, mistakes


def _read_allowed(service: Object) -> Iterable[str]:
    for word in read_words(service, ALLOW):
        try:
            yield values.network(word)
        except Unfit as error:
            raise ConfigError(f"{service.path}: {ALLOW}: {shown(word)} {error}") from error
