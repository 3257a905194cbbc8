"""What the node process does for DNS. agents/jobs/hosting.py describes this file.

The writer takes a lost node out of the records at once. When the writer's own node is lost, its service needs as long to move as any
other. So the next node deletes the lost node's addresses meanwhile, once, and changes nothing else.
Each node also fetches the credentials that it lacks.
"""

from __future__ import annotations

import logging
import os
import threading
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.cluster.our_resources import is_of, read_config
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.peers import Peer, Unreached, answerable
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.types import Plan, Verb

from . import SYSTEM
from .config import Config
from .state import Do, change_of

LOG = logging.getLogger("osvc_ha.dns")
AGAIN_SECONDS = 3.0
FETCH_SECONDS = 60.0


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


def _locate_credentials(config: Config) -> Path | None:
    file = config.tsig_key_file if config.provider == "rfc2136" else config.token_file
    return Path(file) if file else None


@answerable
def read_credentials(host: Host, path: str) -> str | None:
    """Return the token or the key of a DNS service; None if this node lacks it too."""
    file = _locate_credentials(read_config(SYSTEM, Source(None, "", host).read().object(path)))
    return host.read(file) if file else None


def fetch_credentials(path: str, cluster: Cluster, host: Host) -> bool:
    """Get a service's token or key from another node, so that a person gives it to only one. Return whether this node has it."""
    file = _locate_credentials(read_config(SYSTEM, cluster.object(path)))
    if file is None or cluster.local not in cluster.object(path).scope or os.path.lexists(file):
        return True
    for node in (node for node in cluster.alive() if node != cluster.local):
        with suppress(Unreached):
            if text := Peer(node, False, host).ask(read_credentials, path):
                host.replace(file, text, 0o600, 0o700)
                LOG.info("%s: %s is copied from %s", path, file, node)
                return True
    return False


def keep_credentials(hosting: Hosting) -> None:
    """Work until the node process ends."""
    woken = threading.Event()
    hosting.ended.then(woken.set)
    with hosting.feed.waking(
        woken.set, lambda cluster: (cluster.alive(), [cluster.objects[path].config for path in list_writers(cluster)])
    ):
        while not hosting.ended.is_set():
            woken.clear()
            cluster = hosting.feed.last_settled
            try:
                is_done = cluster is not None and all([fetch_credentials(path, cluster, hosting.host) for path in list_writers(cluster)])
            except HaError as error:
                LOG.warning("the credentials of a DNS service are not copied: %s", error)
                is_done = False
            woken.wait(None if is_done else FETCH_SECONDS)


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


TASKS = {"deputy": run_deputy, "credentials": keep_credentials}
