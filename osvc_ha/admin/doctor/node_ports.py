"""Finds the ports that containers publish for the ingress, and that others than the nodes can reach."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from osvc_ha import PROGRAM
from osvc_ha.admin.doctor.facts import NodePorts, OpenService
from osvc_ha.cluster.addresses import is_loopback
from osvc_ha.cluster.containers import RESOURCE_PREFIX
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.listeners import Listener
from osvc_ha.cluster.needed_ports import published_by
from osvc_ha.cluster.node_ports import NODES_ONLY, OPEN, read_words
from osvc_ha.cluster.our_resources import values_of
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.host import Host
from osvc_ha.machine import firewall
from osvc_ha.node.follower.firewall import read_node_restrictions
from osvc_ha.planner.errors import HaError


def read_node_ports(cluster: Cluster, host: Host) -> NodePorts:
    """Compare the published ports with the labels, and the labels with this node's kernel. cluster: with the nodes' addresses."""
    listeners = discover(cluster).listeners
    restrictions, mistakes = read_node_restrictions(cluster, host)
    unlabelled = []
    for path, service in sorted(cluster.objects.items()):
        ports = _find_unlabelled(service, listeners)
        if ports:
            unlabelled.append(OpenService(path, tuple(ports), tuple(_list_keywords(service, ports))))
    try:
        unenforced = tuple(firewall.find_unenforced(restrictions, host)) if restrictions else ()
    except HaError as error:
        return NodePorts(tuple(unlabelled), mistakes, error=str(error))
    return NodePorts(tuple(unlabelled), mistakes, unenforced)


def _find_unlabelled(service: Object, listeners: Sequence[Listener]) -> list[str]:
    """Return the node ports that the label lacks. A port that is also a listener's has to stay open for its clients."""
    labelled = read_words(service, NODES_ONLY)
    own = (listener for listener in listeners if listener.path == service.path and not listener.target_host)
    targets = {port for listener in own for port in (listener.target_port, listener.check_port)}
    published = {port for address, port in published_by(service) if not is_loopback(address)}
    ports = (targets & published) - {listener.port for listener in listeners}
    return [] if labelled == [OPEN] else [str(port) for port in sorted(ports) if str(port) not in labelled]


def _list_keywords(service: Object, ports: Sequence[str]) -> Iterator[str]:
    yield f"env.{NODES_ONLY}={' '.join((*read_words(service, NODES_ONLY), *ports))}"
    first = min(rid for rid in service.config if rid.startswith(RESOURCE_PREFIX))
    if not tuple(values_of(service, "application", "engine")) and "pre_start" not in service.config[first]:
        # After a boot the container may start before the ingress. The trigger does not block, so that this fix stops no start.
        yield f"{first}.pre_start={PROGRAM} close-ports {service.path}"
