"""Keeps this node's closed ports right while services, labels and nodes change."""

from __future__ import annotations

import logging
from collections.abc import Collection

from osvc_ha.agents.closing import read_restrictions, restrict_listeners_here
from osvc_ha.cluster.closed_listeners import OF_LISTENER
from osvc_ha.cluster.labels import discover_here
from osvc_ha.cluster.node_ports import NODES_ONLY, OF_SYSTEM, Restriction, is_left_open, read_words
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.host import Host
from osvc_ha.machine import firewall

LOG = logging.getLogger("osvc_ha.follower.firewall")
# While nothing changes, the kernel is asked at most this often.
CHECK_SECONDS = 30.0
# A start closes the ports of a new service before this process knows of it, and before its server listens.
UNKNOWN_SECONDS = 120.0


def select_inputs(cluster: Cluster) -> object:
    """Return what the rules depend on. That is not where the services run, which is what nearly all changes are about."""
    labels = {name: node.labels for name, node in cluster.nodes.items()}
    services = {path: (service.scope, service.config) for path, service in cluster.objects.items()}
    return labels, cluster.resolved, services


def read_node_restrictions(cluster: Cluster, host: Host) -> tuple[list[Restriction], dict[str, str]]:
    """Return all that this node closes, for its services and for the listeners of its HAProxy; and the mistakes by service."""
    of_services, mistakes = read_restrictions(cluster, host)
    of_listeners, more = restrict_listeners_here(cluster)
    return [*of_services, *of_listeners], {**more, **mistakes}


def _is_opened_by_label(record: firewall.Record, service: Object) -> bool:
    """Has a label ended these rules?

    Members need no label to be closed. Their own rules end when it opens their ports, or names them itself.
    """
    words = read_words(service, NODES_ONLY)
    system = record.path.partition(OF_SYSTEM)[2]
    return record.path == service.path or is_left_open(service, system) or all(str(port) in words for port in record.ports)


def _has_other_listener(record: firewall.Record, cluster: Cluster) -> bool:
    """Does a listener that does not ask for these rules have their port now? HAProxy then goes on listening there."""
    return any(listener.port in record.ports for listener in discover_here(cluster).listeners)


class Firewall:
    """Holds the rules in force. Standby nodes get their rules too, so a failover finds them made."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._enforced: list[Restriction] = []
        self._mistakes: dict[str, str] = {}
        self._inputs: object = None
        self._check_at = 0.0
        self._seen: set[str] = set()
        self._unknown_since: dict[str, float] = {}

    def follow(self, cluster: Cluster) -> None:
        """Close and open ports. A service with a wrong label keeps its rules. ApplyError when iptables fails."""
        inputs = select_inputs(cluster)
        if inputs != self._inputs or self._host.monotonic() >= self._check_at:
            self._inputs = None
            self._enforce(cluster)
            self._inputs = inputs

    def _enforce(self, cluster: Cluster) -> None:
        wanted, mistakes = read_node_restrictions(cluster, self._host)
        for _, mistake in mistakes.items() - self._mistakes.items():
            LOG.warning("%s", mistake)
        self._mistakes = mistakes
        if wanted != self._enforced or self._host.monotonic() >= self._check_at:
            if wanted:
                firewall.close_ports(wanted, self._host)
            self._check_at = self._host.monotonic() + CHECK_SECONDS
        self._enforced = wanted
        # Only now, because a port may pass from one restriction to another.
        self._open_others(cluster, {restriction.path for restriction in wanted})

    def _open_others(self, cluster: Cluster, closed: Collection[str]) -> None:
        self._seen.update(closed)
        for record in firewall.list_records(self._host):
            is_wanted = record.path in closed or record.service in self._mistakes
            if record.cluster == cluster.id and not is_wanted and self._is_obsolete(record, cluster):
                firewall.open_ports(record.path, self._host)
                self._seen.discard(record.path)
                self._unknown_since.pop(record.path, None)
                LOG.info("%s closes port %s here no more", record.service, " ".join(map(str, record.ports)))

    def _is_obsolete(self, record: firewall.Record, cluster: Cluster) -> bool:
        service = cluster.objects.get(record.service)
        if OF_LISTENER in record.path:
            if _has_other_listener(record, cluster):
                return True
        elif service and service.config and cluster.local in service.scope and _is_opened_by_label(record, service):
            return True
        # A server outlives its place in the config, and an agent that has just started may not know its service.
        if any(port in record.ports for _, port in self._host.listening()):
            return False
        since = self._unknown_since.setdefault(record.path, self._host.monotonic())
        return record.path in self._seen or self._host.monotonic() - since >= UNKNOWN_SECONDS
