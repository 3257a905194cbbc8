"""Tells OpenSVC at once when a server of this node dies that no follower follows, such as PostgreSQL.

OpenSVC then starts it again, and does not wait for its next evaluation.
"""

from __future__ import annotations

import logging
import time

from osvc_ha.agents import servers
from osvc_ha.agents.push import push
from osvc_ha.agents.servers import Server
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.deaths import Deaths
from osvc_ha.machine.processes import identity
from osvc_ha.machine.threads import Thread
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.reconcile import Health
from osvc_ha.planner.types import Status

LOG = logging.getLogger("osvc_ha.follower.unfollowed")


class Unfollowed:
    """Watches those servers."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._deaths: Deaths | None = None
        self._cluster: Cluster | None = None
        self._watched: dict[int, Server] = {}
        self._reported: set[Server] = set()

    def follow(self, cluster: Cluster) -> None:
        """Watch the servers that the drivers name now. ObserveError when their files cannot be read."""
        self._cluster = cluster
        now = set(servers.named(self._host))
        self._reported &= now
        for server in now - self._reported:
            if identity(server.pid, self._host) != server.begun:
                self._note_death(server)
            elif self._watched.get(server.pid) != server:
                self._watched[server.pid] = server
                if self._deaths is None:
                    self._deaths = Deaths(lambda _, pid: self._note_death(self._watched[pid]), self._host).__enter__()
                self._deaths.watch(server.rid, [server.pid], time.monotonic())

    def stop(self) -> None:
        """End the watch."""
        if self._deaths is not None:
            self._deaths.__exit__()
        self._deaths = None

    def _note_death(self, server: Server) -> None:
        self._reported.add(server)
        Thread(target=self._tell_agent, args=(server,), name="tell a death", daemon=True).start()

    def _tell_agent(self, server: Server) -> None:
        """Report a death to the agent.

        Not down but a warning: for a resource that is down, an agent would skip the stop, and children of the server may still live.
        """
        try:
            assert self._cluster is not None
            if server in servers.named(self._host) and self._cluster.runs(server.service, self._cluster.local):
                reported = push(self._host, server.service, {server.rid: Health(Status.WARN, (f"process {server.pid} has died",))})
                LOG.info(
                    "%s %s: process %d has died; the agent %s",
                    server.service,
                    server.rid,
                    server.pid,
                    "is told" if reported else "knows, or is busy",
                )
        except HaError as error:
            LOG.warning("%s %s: process %d has died, and the agent cannot be told: %s", server.service, server.rid, server.pid, error)
