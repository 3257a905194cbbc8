"""The ports of a service that only the nodes may reach: its members' own, and those of ``osvc.nodes_only`` in its [env].

Pure; machine/firewall.py closes them. closed_listeners.py has the ports of its listeners.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from osvc_ha.cluster import member_ports
from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.bindings import PREFIX, Access, bindings_of, forbidden
from osvc_ha.cluster.labels import list_listeners
from osvc_ha.cluster.listeners import Listener
from osvc_ha.cluster.our_resources import values_of
from osvc_ha.cluster.types import Cluster, Object, filled
from osvc_ha.planner import values
from osvc_ha.planner.errors import ConfigError, Unfit

NODES_ONLY = "osvc.nodes_only"
ALLOW = f"{NODES_ONLY}.allow"
# With this, the ports for clients are closed too. The stores' templates set it, so a store from before them stays open.
LISTENERS = f"{NODES_ONLY}.listeners"
# With BOUND, a container on a node does not count as that node.
CONTAINERS = f"{NODES_ONLY}.containers"
ALL = "all"
BOUND = "bound"
# The value by which a person says that the ports are open on purpose.
OPEN = "none"
# It stands between the service and the system in the path of a restriction of members.
OF_SYSTEM = "#"


class Restriction(NamedTuple):
    """Says who may reach some TCP ports. cluster: its id. sources: addresses, networks and host names.

    With BOUND only: nodes: their addresses, at which no container reaches these ports, or the ingress's relays that lead to them.
    guests: the applications whose containers may reach the ports all the same.
    only_at: the addresses at which the ports are closed, where a listener has one of them at another address. Empty: at all.
    """

    cluster: str
    path: str
    ports: Sequence[int]
    sources: Sequence[str]
    nodes: Sequence[str] = ()
    relays: Sequence[int] = ()
    guests: Sequence[str] = ()
    only_at: Sequence[str] = ()

    @property
    def service(self) -> str:
        """The path of its service."""
        return self.path.partition(OF_SYSTEM)[0]


def read_words(service: Object, label: str) -> list[str]:
    """Return the words of a label in [env]."""
    return filled(service.env.get(label, ""), service).strip("\"'").replace(",", " ").split()


def read_restriction(service: Object, cluster: Cluster, listeners: Iterable[Listener]) -> Restriction | None:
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
    nodes = list_node_addresses(cluster)
    found = Restriction(cluster.id, service.path, ports, sorted({*nodes, *read_allowed(service)}))
    if not is_private(service):
        return found._replace(guests=sorted(_list_guests(service, cluster))) if member_ports.list_systems(service) else found
    if (written := read_words(service, CONTAINERS)) != [BOUND]:
        raise ConfigError(f"{service.path}: {CONTAINERS} has {shown(' '.join(written))}; write {ALL} or {BOUND}")
    relays = {
        int(port) for other in cluster.objects.values() for port in values_of(other, "haproxy", "relay_port") if values.is_whole(port)
    }
    return found._replace(nodes=nodes, relays=sorted(relays - {0}), guests=sorted(_list_guests(service, cluster)))


def restrict_members(
    service: Object, system: str, ports: Collection[int], cluster: Cluster, peers: Iterable[str] = ()
) -> Restriction | None:
    """Return the restriction of the members' ports that the label does not name; None without any. ConfigError for a wrong label."""
    if is_left_open(service, system):
        return None
    labelled = read_restriction(service, cluster, ())
    left = sorted(port for port in ports if not (labelled and port in labelled.ports))
    if not left:
        return None
    nodes = list_node_addresses(cluster)
    return Restriction(
        cluster.id,
        f"{service.path}{OF_SYSTEM}{system}",
        left,
        sorted({*nodes, *peers, *read_allowed(service)}),
        guests=sorted(_list_guests(service, cluster)),
        only_at=nodes if any(listener.port in left for listener in list_listeners(cluster)) else (),
    )


def list_node_addresses(cluster: Cluster) -> list[str]:
    """Return the known address of each node, sorted."""
    return sorted(filter(None, (node.address or cluster.resolved.get(name) for name, node in cluster.nodes.items())))


def closes_listeners(service: Object) -> bool:
    """Do its labels close the ports for clients? A wrong value counts, so that it opens nothing."""
    written = " ".join(read_words(service, LISTENERS)).lower()
    return bool(written) and written not in values.FALSE and read_words(service, NODES_ONLY) != [OPEN]


def is_left_open(service: Object, system: str) -> bool:
    """Do its labels leave the ports of a system's servers open to everybody?"""
    if system in member_ports.FOR_CLIENTS:
        return not closes_listeners(service)
    return read_words(service, NODES_ONLY) == [OPEN]


def is_private(service: Object) -> bool:
    """Do its labels keep the nodes' containers out? A wrong value counts, so that it opens nothing."""
    return read_words(service, CONTAINERS) not in ([], [ALL]) and read_words(service, NODES_ONLY) not in ([], [OPEN])


def label_private(ports: Iterable[str]) -> dict[str, str]:
    """Return the labels that close ports to all but the nodes' own programs. ports: their names in [env]."""
    return {NODES_ONLY: ",".join(f"{{env.{port}}}" for port in ports), CONTAINERS: BOUND}


def list_member_ports(accesses: Mapping[str, Access], cluster: Cluster, of_all: bool = False) -> dict[str, Restriction]:
    """Return the restriction of each closed store whose members a client's own driver connects to, by binding.

    of_all: also of the private stores that are reached only through the listener.
    """
    found = {}
    for name, access in accesses.items():
        store = cluster.object(access.store.path)
        is_direct = access.store.kind.clients.finds_members
        # The store's own start names a wrong label.
        with suppress(ConfigError):
            if not access.binding.login and (is_direct or (of_all and is_private(store))):
                found[name] = _restrict_store(store, access.store.kind.system, cluster)
    return {name: restriction for name, restriction in found.items() if restriction}


def _restrict_store(store: Object, system: str, cluster: Cluster) -> Restriction | None:
    if is_private(store):
        return read_restriction(store, cluster, ())
    resources = member_ports.list_resources(store, system, cluster.local)
    ports = {port for keywords in resources for port in member_ports.read_ports(store.path, system, keywords)}
    return restrict_members(store, system, ports, cluster) or read_restriction(store, cluster, ())


def _list_guests(store: Object, cluster: Cluster) -> Iterable[str]:
    for path, service in cluster.objects.items():
        bindings = bindings_of(service)[0] if PREFIX in service.label_text else ()
        if any(binding.store == store.path and not binding.login and not any(forbidden(binding, cluster)) for binding in bindings):
            yield path


def read_allowed(service: Object) -> Iterable[str]:
    """Yield the networks that a service admits beside the nodes. ConfigError for a wrong label."""
    for word in read_words(service, ALLOW):
        try:
            yield values.network(word)
        except Unfit as error:
            raise ConfigError(f"{service.path}: {ALLOW}: {shown(word)} {error}") from error
