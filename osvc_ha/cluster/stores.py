"""The stores of a cluster, as a client sees them: services whose listener leads to a writable Redis, MongoDB or PostgreSQL. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Dict, NamedTuple, Tuple

from osvc_ha.cluster.addresses import address_of
from osvc_ha.cluster.listeners import Listener, binds_of
from osvc_ha.cluster.needed_ports import ANY
from osvc_ha.cluster.our_resources import EVERYWHERE, fronts_of, values_of
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.values import joined

Endpoint = Tuple[str, int]


class Kind(NamedTuple):
    """Describes one protocol. port: where clients usually expect it. keyword: names the administrator. admin: the default of that."""

    scheme: str
    port: int
    keyword: str
    admin: str = ""


REDIS, MONGODB, POSTGRES = Kind("redis", 6379, "username"), Kind("mongodb", 27017, "username"), Kind("postgresql", 5432, "role", "postgres")
# By the type of the listener's check, whose first word is the system.
KINDS = {"redis": REDIS, "mongo-primary": MONGODB, "patroni": POSTGRES, "postgres": POSTGRES}


class Store(NamedTuple):
    """Describes a store from this node. at: this node's listener. members: node -> the server's own port, where an instance runs.

    admin, password_file, database: the login with all rights. identity: changes when the service is purged and made again.
    client: the engine and the image with the store's own client, where it runs in an image.
    """

    path: str
    kind: Kind
    at: Endpoint
    members: Mapping[str, Endpoint]
    admin: str
    password_file: str
    database: str
    tls: bool
    identity: str
    client: Tuple[str, ...] = ()

    def uri(self, at: Endpoint, user: str, password: str, database: str) -> str:
        """Return the URI of a login. The password has to be percent-encoded."""
        scheme = self.kind.scheme + "s" * (self.tls and self.kind is REDIS)
        login = f"{user}:{password}@" if password else ""
        # A driver would otherwise leave the listener for the members' own names, which a container cannot resolve.
        query = "?directConnection=true" + "&tls=true" * self.tls if self.kind is MONGODB else ""
        return f"{scheme}://{login}{joined(*at)}/{database}{query}"


def store_listeners(listeners: Iterable[Listener]) -> Dict[str, Listener]:
    """Map each store to its listener for writers."""
    return {listener.path: listener for listener in reversed(tuple(listeners)) if listener.check.name in KINDS}


def store_of(path: str, cluster: Cluster, listeners: Mapping[str, Listener]) -> Store:
    """Describe a store. listeners: from ``store_listeners``. ConfigError for another service."""
    if path not in listeners or path not in cluster.objects:
        wrong = "has no listener for Redis, MongoDB or PostgreSQL" if path in cluster.objects else "does not exist"
        others = f", or name one of {', '.join(sorted(listeners))}" if listeners else ""
        raise ConfigError(f"{path} {wrong}; make a store with `osvc-ha create`{others}")
    listener, service = listeners[path], cluster.object(path)
    kind, system = KINDS[listener.check.name], listener.check.name.partition("-")[0]

    def keyword(name: str) -> str:
        return next(values_of(service, system, name, cluster.local), "")

    return Store(
        path=path,
        kind=kind,
        at=reached_at(listener, cluster, cluster.local),
        members={node: (address_of(cluster.node(node), cluster.resolved), listener.target_port) for node in cluster.members(path)},
        admin=keyword(kind.keyword) or kind.admin,
        password_file=keyword("password_file"),
        database={REDIS: "0", POSTGRES: "postgres", MONGODB: keyword("auth_source") or "admin"}[kind],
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
