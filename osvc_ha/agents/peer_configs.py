"""The configs of services whose scope leaves this node out. Their labels count here, too, and only the peers' agents have them.

This node's agent passes the question on. A peer may be silent, and a takeover may be waiting for the reading. So a failure never fails the
reading: the last known config stays in use, and the question has a pause.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from osvc_ha.cluster.reading import actor_path
from osvc_ha.cluster.types import Sections
from osvc_ha.host import Host
from osvc_ha.machine.lazy_log import LazyLog
from osvc_ha.planner.errors import ObserveError

LOG = LazyLog("osvc_ha.feed")
PREFIX = "peers "
SECONDS = 1.0
PAUSE = 10.0


def peer_marks(reported: Iterable[tuple[str, Any]], local: str) -> dict[str, str]:
    """Map path to mark, from (path, what a node says about its config). Any of them may answer, so the mark has every node's checksum."""
    sums: dict[str, set[str]] = {}
    for path, about in reported:
        scope = about.get("scope") if isinstance(about, Mapping) else None
        if isinstance(scope, list) and local not in scope and actor_path(path):
            sums.setdefault(path, set()).add(str(about.get("csum")))
    return {path: PREFIX + " ".join(sorted(found)) for path, found in sums.items()}


def is_of_peers(mark: str) -> bool:
    """Is it the mark of a config that this node does not have?"""
    return mark.startswith(PREFIX)


class PeerConfigs:
    """Asks for them, and remembers what has failed."""

    def __init__(self, host: Host) -> None:
        self._host = host
        # Path -> when to ask again. "" stands for all paths.
        self._paused: dict[str, float] = {}

    def config(self, path: str, mark: str, before: tuple[str, Sections], ask: Callable[[], Sections]) -> tuple[str, Sections]:
        """Return (mark, config); ``before`` while no peer answers."""
        began = self._host.monotonic()
        if before[0] == mark or any(began < self._paused.get(key, began) for key in (path, "")):
            return before
        try:
            found = ask()
        except ObserveError as error:
            if path not in self._paused:
                LOG.warning("%s: no peer returns its config, so its labels stay as this node knew them: %s", path, error)
            now = self._host.monotonic()
            self._paused[path] = now + PAUSE
            if now - began >= SECONDS:
                self._paused[""] = now + SECONDS
            return before
        self._paused.pop(path, None)
        return mark, found
