"""Shares the agent's status between two threads of a process: the one that follows the agent and the one that acts.

Both need the same document within a tenth of a second, and each question makes the daemon copy its whole status (23 ms with 200
services on 3 nodes). So the following thread leaves its document for the acting one.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Mapping
from typing import Any, Optional, Tuple

from osvc_ha.agents import raw, rest
from osvc_ha.agents.sockets import Door, local_name
from osvc_ha.host import Host

# Seconds for which a left document is valid. A later change causes another wake-up.
FRESH = 0.25
Document = Mapping[str, Any]


class Sight:
    """Reads the agent's status. May be used by several threads."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._lock = threading.Lock()
        self._left: Optional[Tuple[float, Door, Document]] = None
        self._marked: Tuple[object, Mapping[str, str]] = (None, {})

    def status(self, door: Door) -> Document:
        """Read the status. ObserveError when the agent does not answer."""
        if door.agent == "2.1":
            return raw.status(self._host, door.socket)
        return rest.status(self._host, door.socket)

    def marks(self, door: Door, status: Document) -> Mapping[str, str]:
        """Path -> a mark that changes with the config. For 2.1 it is the same object as long as no config changes."""
        if door.agent != "2.1":
            return rest.marks(status, local_name())
        told = raw.told_configs(status)
        with self._lock:
            if told != self._marked[0]:
                self._marked = told, raw.marks_of(told, local_name())
            return self._marked[1]

    def leave(self, door: Door, status: Document) -> None:
        """Leave a document for the thread that is woken because of it."""
        with self._lock:
            self._left = time.monotonic(), door, status

    def take(self, door: Door) -> Optional[Document]:
        """The document that was left a moment ago. It can be taken once."""
        with self._lock:
            found, self._left = self._left, None
        if found is None or found[1] != door or time.monotonic() - found[0] > FRESH:
            return None
        return found[2]
