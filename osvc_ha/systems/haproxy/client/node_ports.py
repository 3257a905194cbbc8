"""Keeps the rules for ``osvc.nodes_only`` right while labels and nodes change, and after somebody has flushed the firewall."""

from __future__ import annotations

import logging
from collections.abc import Collection, Sequence
from typing import Dict, List

from osvc_ha.cluster.labels import list_listeners
from osvc_ha.cluster.node_ports import NODES_ONLY, Restriction, read_restrictions
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import firewall
from osvc_ha.planner.types import Followed

LOG = logging.getLogger("osvc_ha.follower.firewall")
# While nothing changes, the kernel is asked at most this often.
CHECK_SECONDS = 30.0


class Firewall:
    """A companion of the ingress's follower, without a thread. Standby nodes get their rules too, so a failover finds them made."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._enforced: List[Restriction] = []
        self._mistakes: Dict[str, str] = {}
        self._inputs: object = None
        self._check_at = 0.0

    def follow(self, cluster: Cluster, followed: Sequence[Followed]) -> None:
        """Close and open ports by the labels. A service with a wrong label keeps its rules. ApplyError when iptables fails."""
        if not any(resource.system.name == "haproxy" for resource in followed):
            return
        # The rules do not depend on where the services run, which is what nearly all changes are about.
        addresses = {name: node.labels for name, node in cluster.nodes.items()}, cluster.resolved
        inputs = addresses, {path: (service.scope, service.config) for path, service in cluster.objects.items()}
        if inputs != self._inputs or self._host.monotonic() >= self._check_at:
            self._inputs = None
            self._enforce_labels(cluster)
            self._inputs = inputs

    def _enforce_labels(self, cluster: Cluster) -> None:
        labelled = any(NODES_ONLY in service.env for service in cluster.objects.values())
        wanted, mistakes = read_restrictions(cluster, list_listeners(cluster)) if labelled else ([], {})
        for _, mistake in mistakes.items() - self._mistakes.items():
            LOG.warning("%s", mistake)
        self._mistakes = mistakes
        self._open_others(cluster, {*mistakes, *(restriction.path for restriction in wanted)})
        if wanted and (wanted != self._enforced or self._host.monotonic() >= self._check_at):
            firewall.close_ports(wanted, self._host)
            self._check_at = self._host.monotonic() + CHECK_SECONDS
        self._enforced = wanted

    def _open_others(self, cluster: Cluster, closed: Collection[str]) -> None:
        for record in firewall.list_records(self._host):
            if record.cluster != cluster.id or record.path in closed:
                continue
            # An agent that has just started may not know a service whose container runs.
            known = record.path in cluster.objects and cluster.object(record.path).config and cluster.object(record.path).scope
            if known or not any(port in record.ports for _, port in self._host.listening()):
                firewall.open_ports(record.path, self._host)
                LOG.info("%s has no %s here any more, so its firewall rules are removed", record.path, NODES_ONLY)

    def look(self) -> None:
        """Do nothing: the follower's next check comes soon enough."""

    def stop(self) -> None:
        """Do nothing: the ports stay closed without a follower."""
