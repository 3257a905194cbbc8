"""Listener: one L4 port that a service asks for. Discovery: all of them, and every mistake.

docs/labels.md has the labels and their rules; labels.py reads them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple

from osvc_ha.cluster.addresses import LABEL, address_of, is_address, is_unspecified
from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.checks import Check
from osvc_ha.cluster.label_options import PREFIX
from osvc_ha.cluster.our_resources import Binds, fronts_of
from osvc_ha.cluster.types import Cluster, Node
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.values import host


class Placement(Enum):
    """Whether a load balancer may use an instance, in the words of HAProxy's runtime API.

    READY: it gets clients if the health check agrees. DRAIN: it gets no new clients. MAINT: it gets none.
    """

    READY = "ready"
    DRAIN = "drain"
    MAINT = "maint"

    # Enum's own hash is written in Python, and a check takes it for every server.
    __hash__ = object.__hash__


@dataclass(frozen=True)
class Listener:
    """One opted-in L4 port.

    path: the service (namespace/kind/name), or root/container/<name> for a container that OpenSVC did not start.
    name: as in the labels. Labels without one are ``main``, or in a resource's run_args that resource (``container-1``).
    ``key`` is path and name, and unique.
    port: where clients connect, on every node. target_port: where the service listens, on the nodes in ``nodes``.
    target_host: a server outside the cluster, in place of those nodes.
    check_port: the port of the health check, target_port unless the type of check has another. check_tls: it speaks TLS.
    check_cert: path of the PEM file with the client certificate and key for it, empty for none.
    nodes: (node, Placement) in scope order, the service's preference; never empty.
    group: the Sentinel master name. auth: path of a credentials file, empty for none.
    maxconn: 0 when not given. sni: the TLS server name this listener answers to, empty for any.
    sni_default: it takes clients whose name no listener of the port has, and those without one.
    allow: the networks that clients may come from, empty for any. bind: where it listens, as addresses and names of node labels
    (``listening.binds_of``), empty for all addresses of HAProxy. accept_proxy: load balancers that say in a PROXY header who the client is.
    idle_timeout (s), check_interval (ms), check_fall (failures): 0 for the proxy's. check_host: the name that an HTTP check asks for.
    source: ``env``, a resource such as ``container#1`` (its run_args), or ``container`` (seen running here).
    Every string is of a safe alphabet: no whitespace, quotes, backslash, hash or control character.
    """

    path: str
    name: str
    port: int
    target_port: int
    check: Check
    nodes: tuple[tuple[str, Placement], ...]
    http_path: str = ""
    check_port: int = 0
    check_tls: bool = False
    check_cert: str = ""
    sni: str = ""
    sni_default: bool = False
    balance: str = ""
    maxconn: int = 0
    group: str = ""
    sentinel_port: int = 26379
    auth: str = ""
    send_proxy: bool = False
    allow: tuple[str, ...] = ()
    bind: tuple[str, ...] = ()
    accept_proxy: tuple[str, ...] = ()
    idle_timeout: int = 0
    check_host: str = ""
    check_interval: int = 0
    check_fall: int = 0
    source: str = "env"
    target_host: str = ""

    @property
    def key(self) -> str:
        """Unique in the cluster and stable while the labels are: ``prod/svc/redis:main``."""
        return f"{self.path}:{self.name}"

    @property
    def scope(self) -> tuple[str, ...]:
        """The nodes that may run it, in OpenSVC's order; its Sentinels run there too."""
        return tuple(node for node, _ in self.nodes)

    @property
    def shares(self) -> bool:
        """May it share its port with others, because clients say whom they want?"""
        return bool(self.sni) or self.sni_default

    @property
    def sharing(self) -> tuple[bool, tuple[str, ...], tuple[str, ...]]:
        """What all listeners of a shared port have alike: HAProxy reads the name only after that."""
        return self.shares, self.bind, self.accept_proxy

    def placement(self, node: str) -> Placement | None:
        """Return the placement on one node, None when the node is not in scope."""
        return dict(self.nodes).get(node)


class Problem(NamedTuple):
    """One mistake in the labels of one service. ``message`` is a whole sentence with the way out.

    closes: the mistake would close a listener that somebody wants, so the last good one stays. False for a warning, and where labels
    were removed. listener: the ``key`` of that listener; empty when it may be any of ``path``.
    nodes: those where another server needs the listener's port. shared: that server is the service's own, so HAProxy may use the port
    while the service runs elsewhere. Otherwise HAProxy must not listen there.
    """

    path: str
    label: str
    message: str
    listener: str = ""
    closes: bool = True
    nodes: tuple[str, ...] = ()
    shared: bool = False


class Discovery(NamedTuple):
    """Every usable listener, in the order of paths, services before containers; and every mistake, sorted."""

    listeners: tuple[Listener, ...]
    problems: tuple[Problem, ...] = ()


class RedisGroup(NamedTuple):
    """One Sentinel group behind HAProxy: its name here, Sentinel's name for it, where its parts are, and its single-writer backends.

    tls: its servers and Sentinels speak TLS. cert: the file with the certificate and key to show them, if any.
    """

    id: str
    master: str
    servers: tuple[tuple[str, str, int], ...]
    sentinel_port: int
    auth: str
    backends: tuple[str, ...]
    tls: bool = False
    cert: str = ""


# On which addresses of a node a listener with ``osvc.l4.bind`` listens: ``binds_of``; and the nodes that cannot tell.
#
# All nodes have the same labels of services, and each has its own addresses. So a service names a label of the nodes, and HAProxy on each
# node takes the address that the label has there.


def binds_of(listener: Listener, node: Node, resolved: Mapping[str, str]) -> Binds:
    """Return the addresses on that node, none when the listener has no such label. ConfigError when the node does not say."""
    return tuple(dict.fromkeys(bind if is_address(bind) else _labelled(bind, node, resolved) for bind in listener.bind))


def _labelled(label: str, node: Node, resolved: Mapping[str, str]) -> str:
    text = address_of(node, resolved) if label == LABEL else node.labels.get(label, "").strip()
    if not text:
        raise ConfigError(f"there is no node label {label}; run there: om node set --kw labels.{label}=<address to listen on>")
    try:
        found = host(text)
    except ConfigError as error:
        raise ConfigError(f"the node label {label}={shown(text)} {error}") from error
    if is_unspecified(found):
        raise ConfigError(f"the node label {label}={text} is every address; set it to the right one")
    return found


def unbound(cluster: Cluster, listeners: Iterable[Listener]) -> Iterator[Problem]:
    """Yield a problem for each listener that has no address to listen on, on some living nodes with HAProxy."""
    wanted = [listener for listener in listeners if listener.bind]
    fronts = {*fronts_of(cluster), cluster.local} if wanted else set()
    for listener in wanted:
        wrong: dict[str, list[str]] = {}
        # Only this node knows its containers.
        for name in (cluster.local,) if listener.source == "container" else sorted(fronts):
            node = cluster.nodes.get(name)
            if node is not None and node.alive:
                try:
                    binds_of(listener, node, cluster.resolved)
                except ConfigError as error:
                    wrong.setdefault(str(error), []).append(name)
        for why, nodes in wrong.items():
            said = f"{PREFIX}bind={' '.join(listener.bind)}"
            yield Problem(listener.path, f"{PREFIX}bind", f"{listener.key}: {said} on {' '.join(nodes)}: {why}", listener.key)
