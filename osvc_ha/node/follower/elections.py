"""Wakes the loop when a group says that it has elected somebody.

Whose silence matters has to be known before that node dies (silence.py). Redis' Sentinels wake the followers by their hook. MongoDB has no
hook, but its members tell whoever waits for it.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Any

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.threads import Thread
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.types import Followed

# For a member that does not run, or is too old to wait.
AGAIN_SECONDS = 10.0


class Elections:
    """One thread for each followed system whose members tell."""

    def __init__(self, wake: Callable[[], None], host: Host) -> None:
        self._wake = wake
        self._host = host
        self._ended = threading.Event()
        # By system, of the last check: its keywords may change.
        self._seen: dict[str, tuple[Followed, Cluster]] = {}

    def __enter__(self) -> Elections:
        return self

    def __exit__(self, *_: object) -> None:
        """End. A thread that waits for its member ends with the process."""
        self._ended.set()

    def look(self, resource: Followed, cluster: Cluster, actual: Any, began: float) -> None:
        """Take over what the follower's check was made with, and begin to wait."""
        name = resource.system.name
        neighbours = resource.system.failover.neighbours
        if neighbours is None or neighbours.elections is None:
            return
        known = name in self._seen
        self._seen[name] = resource, cluster
        if not known:
            Thread(target=self._wait, args=(name, neighbours.elections), name=f"elections {name}", daemon=True).start()

    def _wait(self, name: str, after: Callable[[Any, Cluster, Host, str], str]) -> None:
        heard = ""
        while not self._ended.is_set():
            resource, cluster = self._seen[name]
            try:
                now = after(resource.config, cluster, self._host, heard)
            except HaError:
                now = ""
            if now and heard and now != heard:
                self._wake()
            if not now:
                self._ended.wait(AGAIN_SECONDS)
            heard = now or heard
