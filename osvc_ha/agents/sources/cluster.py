"""Reads the Cluster from a snapshot file, or from this node's agent and the node itself."""

from __future__ import annotations

import os
import time
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from osvc_ha.agents.feed import Feed, is_unsettled
from osvc_ha.agents.monitors import reports_in
from osvc_ha.agents.sources import surroundings
from osvc_ha.agents.sources.containers import Engines
from osvc_ha.agents.sources.last_labels import recall_addresses, recall_containers, recall_labels
from osvc_ha.cluster.freezes import Report
from osvc_ha.cluster.listeners import Problem
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.lazy_log import LazyLog
from osvc_ha.machine.output import note_names
from osvc_ha.planner.errors import ConfigError, ObserveError

LOG = LazyLog("osvc_ha.cluster")
RESOLVE_AGAIN = 60.0
JOIN_SECONDS = 30.0


class Source:
    """Reads the Cluster from a snapshot file, or from the agent, with the containers and addresses of this node.

    problems: errors of the container engines at the last reading. Unchanged configs are cached, and addresses are cached for a minute.
    taken: the time in the snapshot that was read last.
    shared_status: reads the agent's status, also for the thread that follows the agent. feed: reads the agent, if no plain Feed will do.
    """

    def __init__(self, snapshot: Path | None, node: str, host: Host, feed: Feed | None = None, engines: Engines | None = None) -> None:
        if node and snapshot is None:
            raise ConfigError(f"--node {node}: requires --snapshot; without it, this node's view is used")
        self.problems: tuple[Problem, ...] = ()
        self.taken = ""
        self._snapshot = snapshot
        self._piped: Cluster | None = None
        self._node = node
        self._host = host
        self._feed = feed or Feed(host)
        self.shared_status = self._feed.shared_status
        self._engines = engines or Engines(host)
        self._resolved: Mapping[str, str] = {}
        self._resolved_for: tuple[str, ...] = ()
        self._resolve_at = 0.0
        self._asked = 0.0

    def read(self) -> Cluster:
        """Return the current Cluster. HaError when it cannot be read."""
        cluster = self._read()
        note_names((*cluster.nodes, *cluster.objects))
        return cluster

    def read_joined(self) -> Cluster:
        """Read the Cluster once an agent that has just started knows it. For a caller that concludes from a service's absence."""
        give_up = self._host.monotonic() + JOIN_SECONDS
        while self.is_joining(cluster := self.read()):
            if self._host.monotonic() >= give_up:
                raise ObserveError(f"the agent of {cluster.local} has just started, and may not know all services; repeat this in a minute")
            self._host.sleep(1.0)
        return cluster

    def is_settled(self, cluster: Cluster) -> bool:
        """Had the daemon learnt the cluster at the last reading?"""
        return not (self.status and is_unsettled(self.status, cluster, self._asked, self._host.now()))

    def is_joining(self, cluster: Cluster) -> bool:
        """Had this node's agent just started at the last reading?"""
        if not self.is_settled(cluster):
            return True
        # After a boot, a busy agent 2.1 may need longer than a follower waits.
        return reports_in(cluster.agent, self.status, cluster.local).get(cluster.local, Report()).joining

    def _read(self) -> Cluster:
        if self._snapshot is not None:
            return self._piped or self._load_snapshot(self._snapshot)
        self._asked = self._host.now()
        cluster = recall_labels(self._feed.read(), self._host)
        return self.add_containers(replace(cluster, resolved=self._resolve_addresses(cluster)))

    def add_containers(self, cluster: Cluster) -> Cluster:
        """Return a reading of the agent with the containers that this node has now."""
        containers, problems = self._engines.containers()
        for problem in problems:
            if problem not in self.problems:
                LOG.warning("%s", problem.message)
        self.problems = problems
        # If an engine does not answer, its containers may still run, so the last known ones are used.
        return replace(cluster, containers=recall_containers(cluster, containers, not problems, self._host))

    def _load_snapshot(self, snapshot: Path) -> Cluster:
        """Load a snapshot unchanged, so that the same file gives the same plan on every machine."""
        cluster, _, self.taken = surroundings.load_snapshot(snapshot, self._host, self._node)
        # A shell's pipe is empty from now on. A named pipe may get another writer, so it is read again like a file.
        if os.path.basename(os.path.realpath(snapshot)).startswith("pipe:["):
            self._piped = cluster
        return cluster

    def _resolve_addresses(self, cluster: Cluster) -> Mapping[str, str]:
        """Resolve the nodes without an address label. Other names are not resolved, because that takes time and may hang."""
        names = tuple(sorted(name for name, node in cluster.nodes.items() if not node.address))
        if names != self._resolved_for or time.monotonic() >= self._resolve_at:
            found = surroundings.resolve_addresses(names, self._host)
            self._resolved = recall_addresses(cluster, found, names, self._host)
            self._resolved_for = names
            self._resolve_at = time.monotonic() + RESOLVE_AGAIN
        return self._resolved

    @property
    def status(self) -> Mapping[str, Any]:
        """The agent's document of the last reading; empty for a snapshot."""
        return self._feed.status

    def evaluated(self, path: str, section: str) -> Mapping[str, str]:
        """Return the keywords of a service's section, evaluated by the agent for this node."""
        return self._feed.evaluated(path, section)

    def has_loaded(self, path: str) -> bool:
        """Did the last reading have the config that is in this node's file? A snapshot has no files."""
        return self._snapshot is not None or self._feed.has_loaded(path)
