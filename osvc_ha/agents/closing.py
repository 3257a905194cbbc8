"""Finds what this node closes for a service, and closes it before a server starts.

A system whose ports are not all in its keywords has a file ``ports.py``:

    KEYWORDS                                            the other keywords that it needs
    read_ports(path, keywords, host) -> ports, peers    for one resource; peers are addresses beside the nodes' own
    may_listen(keywords, host) -> bool                  after an unprovision: can its server still begin to listen?
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from osvc_ha.agents.sockets import local_name
from osvc_ha.cluster import member_ports
from osvc_ha.cluster.addresses import is_loopback
from osvc_ha.cluster.closed_listeners import restrict_listeners
from osvc_ha.cluster.labels import list_listeners
from osvc_ha.cluster.node_ports import OF_SYSTEM, Restriction, list_node_addresses, read_restriction, restrict_members
from osvc_ha.cluster.our_resources import fronts_of
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.host import Host
from osvc_ha.machine import firewall
from osvc_ha.planner.errors import ConfigError, ObserveError
from osvc_ha.planner.registry import find_systems, load_part

PART = "ports"
WITH_PART = find_systems(PART)
Keywords = Mapping[str, str]


def read_restrictions(cluster: Cluster, host: Host) -> tuple[list[Restriction], dict[str, str]]:
    """Return the restrictions of the services that may run on this node, and the mistakes by service."""
    found = []
    mistakes = {}
    for path, service in sorted(cluster.objects.items()):
        try:
            if cluster.local in service.scope:
                found += restrict_service(service, cluster, host)
        except ConfigError as error:
            mistakes[path] = str(error)
    return found, mistakes


def restrict_service(service: Object, cluster: Cluster, host: Host) -> list[Restriction]:
    """Return the restrictions of a service's label and of its members. ConfigError for a wrong label."""
    found = [read_restriction(service, cluster, list_listeners(cluster))]
    for system in member_ports.list_systems(service) if is_real_node(cluster) else ():
        found.append(_restrict_system(service, system, _list_resources(service, system, cluster), cluster, host))
    return [restriction for restriction in found if restriction]


def restrict_listeners_here(cluster: Cluster) -> tuple[list[Restriction], dict[str, str]]:
    """Return the restrictions of the listeners on this machine, and the mistakes by service."""
    if is_real_node(cluster) and cluster.local in fronts_of(cluster):
        return restrict_listeners(cluster)
    return [], {}


def close_new_listeners(cluster: Cluster, host: Host) -> None:
    """Close their ports before HAProxy learns of them. The node process may be later, and keeps the rules right from then on."""
    new = [restriction for restriction in restrict_listeners_here(cluster)[0] if not firewall.has_record(restriction.path, host)]
    if new:
        firewall.close_ports(new, host)


def close_before_start(path: str, system: str, keywords: Keywords, cluster: Cluster, host: Host) -> None:
    """Close the ports of a resource's servers, which may ask for no password. keywords: as the agent has evaluated them.

    ApplyError when that fails, and ConfigError for a wrong label while the service has no earlier rules.
    """
    if system not in member_ports.KEYWORDS:
        return
    # A busy daemon may not know a new service yet.
    service = cluster.objects.get(path) or Object(path, (), {})
    try:
        found = [read_restriction(service, cluster, ())]
        if is_real_node(cluster):
            siblings = [one for one in _list_resources(service, system, cluster) if "{" not in "".join(one.values())]
            found.append(_restrict_system(service, system, [keywords, *siblings], cluster, host))
    except ConfigError:
        if any(record.service == path for record in firewall.list_records(host)):
            return
        raise
    if restrictions := [restriction for restriction in found if restriction]:
        firewall.close_ports(restrictions, host)


def open_after_unprovision(path: str, system: str, keywords: Keywords, host: Host) -> None:
    """Remove the rules of a resource's servers, unless one is left. A node may have no node process that would do that."""
    for record in firewall.list_records(host):
        if record.path != f"{path}{OF_SYSTEM}{system}" or any(port in record.ports for _, port in host.listening()):
            continue
        if not (system in WITH_PART and load_part(system, PART).may_listen(keywords, host)):
            firewall.open_ports(record.path, host)


def is_real_node(cluster: Cluster) -> bool:
    """The nodes of the demo and of a made-up cluster are not this machine, so they leave its firewall alone."""
    return cluster.local == local_name() and not all(map(is_loopback, list_node_addresses(cluster)))


def _list_resources(service: Object, system: str, cluster: Cluster) -> Sequence[Keywords]:
    more = load_part(system, PART).KEYWORDS if system in WITH_PART else ()
    return member_ports.list_resources(service, system, cluster.local, more)


def _restrict_system(service: Object, system: str, resources: Sequence[Keywords], cluster: Cluster, host: Host) -> Restriction | None:
    ports: set[int] = set()
    peers: set[str] = set()
    for keywords in resources:
        if system in WITH_PART:
            own_ports, own_peers = _ask_system(service.path, system, keywords, host)
            ports |= own_ports
            peers |= own_peers
        else:
            ports |= member_ports.read_ports(service.path, system, keywords)
    return restrict_members(service, system, ports, cluster, peers)


def _ask_system(path: str, system: str, keywords: Keywords, host: Host) -> tuple[set[int], set[str]]:
    """While a server's configuration cannot be read, no server starts, and the one that runs keeps its rules."""
    try:
        found: tuple[set[int], set[str]] = load_part(system, PART).read_ports(path, keywords, host)
    except ObserveError:
        last = [record for record in firewall.list_records(host) if record.path == f"{path}{OF_SYSTEM}{system}"]
        return {port for record in last for port in record.ports}, {source for record in last for source in record.networks}
    return found
