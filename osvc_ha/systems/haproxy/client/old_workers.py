"""Ends the sessions that HAProxy's workers from before a reload have with a server that has lost its role.

An old worker checks no servers any more. So this thread reads the verdicts of the new one, for as long as there is an old one.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Sequence

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.threads import Thread
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.types import Followed
from osvc_ha.plugins.sentinel.haproxy_push import cut_sessions, old_workers
from osvc_ha.systems.haproxy.client.process import LOOK, PROCESSES
from osvc_ha.systems.haproxy.config import Config
from osvc_ha.systems.haproxy.plan.listeners import list_electing_backends
from osvc_ha.systems.haproxy.state import parse_runtime

LOG = logging.getLogger("osvc_ha.follower.old_workers")
# The master's socket is closed for a moment in a reload. After so many failures HAProxy is left until the follower's next check.
TRIES = 10
END_SECONDS = 1.0


class OldWorkers:
    """A companion of the follower. Without old workers it costs one question for each of the follower's checks."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._config: Config | None = None
        self._woken = threading.Event()
        self._ended = threading.Event()
        self._thread = Thread(target=self._run, name="old workers", daemon=True)
        # (pid, backend, server) of the last check. An old worker gets no new sessions, and listing its sessions is slow.
        self._cut: frozenset[tuple[int, str, str]] = frozenset()

    def follow(self, cluster: Cluster, followed: Sequence[Followed]) -> None:
        """Watch the old workers. The check before this call may have reloaded HAProxy."""
        self._config = next((resource.config for resource in followed if resource.system.name == "haproxy"), None)
        if self._config is not None and self._thread.ident is None:
            self._thread.start()
        self._woken.set()

    def look(self) -> None:
        """Do nothing: while there is an old worker, it checks all the time."""

    def stop(self) -> None:
        """End the thread."""
        self._ended.set()
        self._woken.set()
        if self._thread.is_alive():
            self._thread.join(END_SECONDS)

    def _run(self) -> None:
        while not self._ended.is_set() and self._woken.wait():
            self._woken.clear()
            failures = 0
            while (config := self._config) is not None and failures < TRIES:
                try:
                    if not self._cut_off(config):
                        break
                    failures = 0
                except HaError:
                    failures += 1
                if self._ended.wait(config.check_interval / 1000):
                    return

    def _cut_off(self, config: Config) -> bool:
        """One check. False when there is no old worker."""
        workers = old_workers(self._host.exchange(str(config.master_socket), PROCESSES))
        if not workers:
            return False
        backends = list_electing_backends(self._host.read(config.config_file) or "")
        down = {server for server in parse_runtime(self._host.exchange(str(config.runtime_socket), LOOK))[2] if server[0] in backends}
        due = frozenset((pid, *server) for pid in workers for server in down)
        if due - self._cut and (count := cut_sessions(self._host, str(config.master_socket), down)):
            LOG.info("haproxy: sessions from before a reload whose server has lost its role are closed: %d", count)
        self._cut = due
        return True
