"""What a client would ask a node. A proxy adds those for its routes, by `list_questions` in its questions.py. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from osvc_ha.cluster.addresses import address_of, is_address, is_loopback, is_unspecified
from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.errors import ConfigError

# For a proxy that has not been deployed yet: its service -> the name of an entry point -> its port.
PlannedPorts = Mapping[str, Mapping[str, int]]


class Question(NamedTuple):
    """Holds one request. what: the listener or the URL, for people. tls: the server name; None without TLS.

    url: the host and the path of a request by HTTP. greeting: for any other protocol; without one, the server only has to stay connected.
    """

    path: str
    what: str
    node: str
    address: str
    port: int
    tls: str | None = None
    url: tuple[str, str] | None = None
    greeting: bytes = b""


def list_asked_nodes(cluster: Cluster) -> list[str]:
    """Return the nodes that have to answer. A drained one need not."""
    return [node for node in cluster.alive() if not cluster.node(node).frozen]


def find_address(bind: str, node: str, cluster: Cluster) -> str:
    """Return where this node reaches a proxy that listens at ``bind`` there; "" if it cannot."""
    try:
        own = address_of(cluster.node(node), cluster.resolved)
    except ConfigError:
        return ""
    if bind in ("", "*") or (is_address(bind) and is_unspecified(bind)):
        return own
    return bind if is_address(bind) and (bind == own or (node == cluster.local and is_loopback(bind))) else ""
