"""What the node process does for the projects' networks. agents/jobs/hosting.py describes this file.

The networks work without it. It applies a changed table or a new node, restores what was removed, and leads a tunnel round a broken link.
"""

from __future__ import annotations

import json
import logging
import math
import threading
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.cluster.addresses import address_of
from osvc_ha.cluster.neighbours import list_neighbours, rank_tables
from osvc_ha.cluster.networks import ONE, find_network, has_table, name_device, read_table
from osvc_ha.cluster.our_resources import read_config
from osvc_ha.cluster.published import list_open_ports
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.machine import distance
from osvc_ha.machine.arp import call_addresses
from osvc_ha.machine.tunnels import find_unreached_nodes
from osvc_ha.planner.errors import ConfigError, HaError
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.types import Verb
from osvc_ha.systems.network import SYSTEM
from osvc_ha.systems.network.client import stand_ins
from osvc_ha.systems.network.config import ADDRESSES, DETOURS, STARTED, UNREACHED, Config
from osvc_ha.systems.network.plan import plan_rules

LOG = logging.getLogger("osvc_ha.network")
EVERY_SECONDS = 1.0
AGAIN_SECONDS = 5.0
RESYNC_SECONDS = 30.0
# The node process probes each node about once a second.
SILENT_SECONDS = 4.0
HEARD_SECONDS = 2.0


def choose_detours(silences: Mapping[str, float], last: Mapping[str, str]) -> dict[str, str]:
    """Map each silent node to one that answers. A node that is really down loses nothing by that. silences: node -> seconds."""
    heard = sorted(node for node, seconds in silences.items() if seconds < HEARD_SECONDS)
    silent = [node for node, seconds in silences.items() if seconds > SILENT_SECONDS]
    kept = {node: last[node] for node in silent if silences.get(last.get(node, ""), math.inf) <= SILENT_SECONDS}
    return {**(dict.fromkeys(silent, heard[0]) if heard else {}), **kept}


def _list_ties(cluster: Cluster) -> dict[str, object]:
    """Map each network service to what its rules take from other services and from the nodes' labels."""
    tables = rank_tables(cluster)
    return {path: (list_open_ports(path, table, cluster), list_neighbours(path, table, cluster)) for path, table in tables.items()}


class Keeper:
    """Keeps each started network of this node right."""

    def __init__(self, hosting: Hosting) -> None:
        self._hosting = hosting
        self._host = hosting.host
        self._detours: dict[str, str] = {}
        # Path -> what it was last checked for, and when it is due again (Host.monotonic).
        self._checked: dict[str, tuple[object, float]] = {}
        self._failures: dict[str, str] = {}
        self._places: dict[str, object] = {}
        # The last reading, and its ties.
        self._tied: Cluster | None = None
        self._ties: dict[str, object] = {}

    def run(self) -> None:
        """Work until the node process ends."""
        woken = threading.Event()
        feed = self._hosting.feed
        self._hosting.ended.then(woken.set)
        with feed.waking(woken.set, lambda cluster: (_list_ties(cluster), feed.engine.losses)):
            while not self._hosting.ended.is_set():
                woken.clear()
                # This reading costs nothing, and other tasks keep it recent.
                if cluster := feed.last_settled:
                    self._keep_all(cluster)
                woken.wait(EVERY_SECONDS)

    def _keep_all(self, cluster: Cluster) -> None:
        services = [service for service in cluster.objects.values() if has_table(service)]
        if not services:
            return
        self._detours = choose_detours(self._measure_silences(cluster), self._detours)
        shared = cluster.nodes, self._detours, self._hosting.feed.engine.losses
        if cluster is not self._tied:
            self._tied = cluster
            self._ties = _list_ties(cluster)
        for service in services:
            inputs = service.config, service.placed(), self._ties.get(service.path), shared
            before, due = self._checked.get(service.path, (None, 0.0))
            if inputs != before or self._host.monotonic() >= due:
                self._checked[service.path] = inputs, self._host.monotonic() + self._try_to_keep(service.path, cluster)
            self._find_containers(service, cluster)

    def _find_containers(self, service: Object, cluster: Cluster) -> None:
        """While a node was away, a bridge may have missed a move, or have learned of a second container with the same address."""
        places = [other.placed() for other in cluster.objects.values() if find_network(other) == service.path], self._checked[service.path]
        if places != self._places.get(service.path):
            self._places[service.path] = places
            with suppress(HaError):
                table = read_table(service)
                addresses = (table.find_address(member, "") for member in table.members.values() if member.kind == ONE)
                call_addresses(name_device(service.path), addresses)

    def _measure_silences(self, cluster: Cluster) -> dict[str, float]:
        found = {}
        for node in (node for name, node in cluster.nodes.items() if name != cluster.local):
            with suppress(ConfigError):
                found[node.name] = distance.measure_silence(address_of(node, cluster.resolved))
        return found

    def _try_to_keep(self, path: str, cluster: Cluster) -> float:
        """Return the seconds until the next check. Each new failure is logged once."""
        try:
            is_well = self._keep(path, cluster)
        except HaError as error:
            if self._failures.get(path) != str(error):
                LOG.warning("%s: %s", path, error)
            self._failures[path] = str(error)
            return AGAIN_SECONDS
        self._failures.pop(path, None)
        return RESYNC_SECONDS if is_well else AGAIN_SECONDS

    def _keep(self, path: str, cluster: Cluster) -> bool:
        """Return whether the network is here, and reaches each node on which it runs."""
        config = read_config(SYSTEM, cluster.object(path))
        host = self._host
        with self._hosting.take_turn(path):
            if host.read(config.file(ADDRESSES)) is None and host.read(config.file(STARTED)) is None:
                return False
            if host.read(config.file(STARTED)) is None:
                self._follow_ports(config, cluster)
                return True
            self._write_file(config.file(DETOURS), self._detours)
            reconcile(SYSTEM, config, cluster, Verb.PROVISION, host, lambda step: LOG.info("%s: %s", path, step.line))
            unreached = find_unreached_nodes(path, cluster)
            self._write_file(config.file(UNREACHED), dict.fromkeys(unreached))
        return not unreached

    def _follow_ports(self, config: Config, cluster: Cluster) -> None:
        """A stop leaves the rules, so a drained node still serves. But they may not keep a port that Compose needs back."""
        desired = SYSTEM.desired(config, cluster, Verb.PROVISION)
        actual = SYSTEM.observe(config, cluster, self._host)
        if desired.table and actual.rules and cluster.local in actual.addresses:
            for step in plan_rules(actual, desired, desired.table):
                SYSTEM.apply(config, step, self._host)

    def _write_file(self, file: Path, content: Mapping[str, object]) -> None:
        if self._host.read(file, lossy=True) != (text := json.dumps(content)):
            self._host.replace(file, text)


TASKS = {"keeper": lambda hosting: Keeper(hosting).run(), "guests": lambda hosting: stand_ins.Keeper(hosting).run()}
