"""The stores of a cluster, as a client sees them: services whose listener leads to a server that takes writes. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from osvc_ha.cluster.addresses import address_of
from osvc_ha.cluster.listeners import Listener, binds_of
from osvc_ha.cluster.needed_ports import ANY
from osvc_ha.cluster.our_resources import EVERYWHERE, fronts_of, values_of
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.registry import load_store_kinds
from osvc_ha.planner.store_kind import StoreKind
from osvc_ha.planner.values import joined

Endpoint = tuple[str, int]
# The records are constants of the source, so reading them leaves this module pure.
KINDS = {kind.name: kind for kind in load_store_kinds()}
BY_CHECK = {check: kind for kind in KINDS.values() for check in kind.checks}
BY_SYSTEM = {system: kind for kind in KINDS.values() for system in kind.systems}


class Store(NamedTuple):
    """Describes a store from this node. at: this node's listener. members: node -> the server's own port, where an instance runs.

    admin, password_file, database: the login with all rights. identity: changes when the service is purged and made again.
    client: the engine and the image with the store's own client, where it runs in an image.
    """

    path: str
    kind: StoreKind
    at: Endpoint
    members: Mapping[str, Endpoint]
    admin: str
    password_file: str
    database: str
    tls: bool
    identity: str
    client: tuple[str, ...] = ()

    @property
    def needs_certificate(self) -> bool:
        """A client that has none cannot log in."""
        return self.tls and not self.kind.clients.negotiates_tls

    def uri(self, at: Endpoint, user: str, password: str, database: str) -> str:
        """Return the URI of a login. The password has to be percent-encoded."""
        scheme, query = choose_scheme(self.kind, self.tls)
        login = f"{user}:{password}@" if password else ""
        return f"{scheme}://{login}{joined(*at)}/{database}{query}"


def choose_scheme(kind: StoreKind, tls: bool) -> tuple[str, str]:
    """Return the scheme and the query of a store's URLs."""
    clients = kind.clients
    return clients.with_tls if tls and not clients.negotiates_tls else (clients.scheme, clients.query)


def name_kinds(kinds: Iterable[StoreKind]) -> str:
    """Return their titles for a message, such as "MongoDB or Redis"."""
    *others, last = sorted(kind.title for kind in kinds)
    return f"{', '.join(others)} or {last}" if others else last


def store_listeners(listeners: Iterable[Listener]) -> dict[str, Listener]:
    """Map each store to its listener for writers."""
    return {listener.path: listener for listener in reversed(tuple(listeners)) if listener.check.name in BY_CHECK}


def store_of(path: str, cluster: Cluster, listeners: Mapping[str, Listener]) -> Store:
    """Describe a store. listeners: from ``store_listeners``. ConfigError for another service."""
    if path not in listeners or path not in cluster.objects:
        wrong = f"has no listener for {name_kinds(KINDS.values())}" if path in cluster.objects else "does not exist"
        others = f", or name one of {', '.join(sorted(listeners))}" if listeners else ""
        raise ConfigError(f"{path} {wrong}; make a store with `osvc-ha create`{others}")
    listener = listeners[path]
    service = cluster.object(path)
    kind = BY_CHECK[listener.check.name]
    system = listener.check.name.partition("-")[0]

    def keyword(name: str) -> str:
        return name and next(values_of(service, system, name, cluster.local), "")

    return Store(
        path=path,
        kind=kind,
        at=reached_at(listener, cluster, cluster.local),
        members={node: (address_of(cluster.node(node), cluster.resolved), listener.target_port) for node in cluster.members(path)},
        admin=keyword(kind.clients.admin_keyword) or kind.clients.admin,
        password_file=keyword("password_file"),
        database=keyword(kind.clients.database_keyword) or kind.clients.database,
        tls=listener.check_tls,
        identity=identity_of(service),
        client=(keyword("engine") or "docker", keyword("image")) if keyword("image") else (),
    )


def reached_at(listener: Listener, cluster: Cluster, node: str) -> Endpoint:
    """Return where a client reaches a listener on a node."""
    there = cluster.node(node)
    binds = binds_of(listener, there, cluster.resolved) or fronts_of(cluster).get(node, EVERYWHERE)
    return address_of(there, cluster.resolved) if ANY & set(binds) or "{" in binds[0] else binds[0], listener.port


def identity_of(service: Object) -> str:
    """Return the id that OpenSVC has given a service."""
    return service.config.get("DEFAULT", {}).get("id", "")
