"""What the node process does for DNS. agents/jobs/hosting.py describes this file.

The writer takes a lost node out of the records at once. When the writer's own node is lost, its service needs as long to move as any
other. So the next node deletes the lost node's addresses meanwhile, once, and changes nothing else.
"""

from __future__ import annotations

import logging
import threading
from dataclasses import replace

from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.cluster.our_resources import is_of, read_config
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.types import Plan, Verb

from . import SYSTEM
from .state import Do, change_of

LOG = logging.getLogger("osvc_ha.dns")
AGAIN_SECONDS = 3.0


def list_writers(cluster: Cluster) -> dict[str, tuple[str, ...]]:
    """Map each DNS service to the living nodes that run it."""
    services = (service for service in cluster.objects.values() if any(is_of("dns", keys) for keys in service.config.values()))
    return {service.path: tuple(node for node in service.placed() if node in cluster.alive()) for service in services}


def withdraw_lost_nodes(path: str, cluster: Cluster, host: Host) -> Plan:
    """Delete the records with the address of a node that is down, where their service's plan does. Return these steps."""
    config = replace(read_config(SYSTEM, cluster.object(path)), path="")
    actual = SYSTEM.observe(config, cluster, host)
    desired = SYSTEM.desired(config, cluster, Verb.FOLLOW)
    lost = {address for node, own in desired.publics.items() if not desired.alive[node] for address in own.addresses}
    deletions = (step for step in SYSTEM.plan(actual, desired) if step.do == Do.DELETE.value)
    steps = tuple(step for step in deletions if change_of(step).record.value in lost)
    if steps:
        SYSTEM.guard(actual, desired, steps)
        assert SYSTEM.execution.apply_all
        SYSTEM.execution.apply_all(config, steps, host)
    return steps


class Deputy:
    """Acts for each writer whose node is lost."""

    def __init__(self, host: Host) -> None:
        self._host = host
        # Service -> the nodes that have run it last.
        self._last: dict[str, tuple[str, ...]] = {}

    def attend(self, cluster: Cluster) -> bool:
        """Return whether something is left to do."""
        writers = list_writers(cluster)
        self._last = {path: nodes or self._last.get(path, ()) for path, nodes in writers.items()}
        is_left = False
        for path, nodes in self._last.items():
            heir = next((node for node in cluster.objects[path].scope if node in cluster.alive()), None)
            if nodes and {*nodes}.isdisjoint(cluster.alive()) and heir == cluster.local and not self._try_to_withdraw(path, cluster):
                is_left = True
        return is_left

    def _try_to_withdraw(self, path: str, cluster: Cluster) -> bool:
        if not cluster.has_majority():
            return False
        try:
            for step in withdraw_lost_nodes(path, cluster, self._host):
                LOG.info("%s, for its lost writer: %s", path, step.line)
        except HaError as error:
            LOG.warning("%s: its writer's node is lost, and stays in the records for now: %s", path, error)
            return False
        self._last[path] = ()
        return True


def run_deputy(hosting: Hosting) -> None:
    """Work until the node process ends."""
    deputy = Deputy(hosting.host)
    woken = threading.Event()
    hosting.ended.then(woken.set)
    with hosting.feed.waking(woken.set, lambda cluster: (cluster.alive(), list_writers(cluster))):
        while not hosting.ended.is_set():
            woken.clear()
            cluster = hosting.feed.last_settled
            woken.wait(AGAIN_SECONDS if cluster is None or deputy.attend(cluster) else None)


TASKS = {"deputy": run_deputy}
