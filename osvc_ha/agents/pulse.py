"""Tells for how long this node's daemon has sent no heartbeat, because it has ended or does not run.

A busy daemon answers late while its heartbeats go on. So the daemon also counts as alive while it takes CPU.
"""

from __future__ import annotations

import json
import math
import socket
import struct
import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Tuple
from urllib.parse import urlencode

from osvc_ha.agents import raw, rest
from osvc_ha.agents.follow import ROUTE
from osvc_ha.agents.monitors import at
from osvc_ha.agents.sockets import AgentSocket, find_agent, local_name
from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.machine.connect import connect
from osvc_ha.machine.http_client import Stream
from osvc_ha.planner.errors import HaError

ASK_SECONDS = 0.7
CREDENTIALS = struct.Struct("3i")
# With these states a daemon tells its peers that it will be back.
ANNOUNCING = ("maintenance", "upgrade")
# A daemon answers before it sends heartbeats. Agent 3 also has no state while it ends.
NOT_BEATING = ("", "init")


class Pulse:
    """Watches the daemon. alive_at: its last sign of life (Host.monotonic)."""

    def __init__(self, host: Host) -> None:
        self.alive_at = host.monotonic()
        self._host = host
        # The daemon that has listened last: its pid, its state, and the CPU that it had taken at the last check.
        self._pid = 0
        self._state = "idle"
        self._work: Tuple[object, ...] = ()
        # Whether it has replaced another and is still beginning, and its last sign of life in that time.
        self._is_new = False
        self._begun_at = -math.inf
        # A moment before it has told its peers of a restart or a stop, and the daemon that has said so in its events.
        self._announced_at = -math.inf
        self._announcer = 0
        self._listener = threading.Thread()

    def check(self) -> bool:
        """Return whether the daemon is alive now."""
        asked = self._host.monotonic()
        earlier = self._pid
        if not (self._ask_daemon() or self._has_worked() or self._pid != earlier):
            return False
        if self._is_new:
            self._begun_at = asked
        if self._state in NOT_BEATING:
            return False
        self.alive_at = asked
        return True

    def is_overdue(self, allow: Callable[[bool], float]) -> bool:
        """Has the daemon been silent for too long? allow: the seconds, by whether it has told its peers of a restart or a stop."""
        now = self._host.monotonic()
        # The first heartbeat of a new daemon ends the patience that the peers had with the last one.
        if self._is_new and now - self._begun_at >= allow(False):
            return True
        return now - self.alive_at >= allow(False) and now - self._announced_at >= allow(True)

    def _has_worked(self) -> bool:
        before = self._work
        self._work = processes.read_ticks(self._pid, self._host)
        return bool(self._work) and self._work[:1] == before[:1] and self._work != before

    def _ask_daemon(self) -> bool:
        try:
            agent = find_agent()
            # A new daemon listens before it answers, and while the last one is still ending.
            if not self._pid or not self._host.alive(self._pid) or self._announced_at > -math.inf:
                self._note_daemon(_find_listener(agent.socket))
            self._state = self._read_state(agent)
        except (HaError, OSError):
            return False
        self._work = processes.read_ticks(self._pid, self._host)
        if self._state in NOT_BEATING:
            return True
        self._is_new = False
        if self._state in ANNOUNCING:
            self._note_announcement()
        # The announcement may have come by the stream after this answer was made.
        elif self._announcer != self._pid:
            self._announced_at = -math.inf
        if agent.agent == "3" and not self._listener.is_alive():
            self._listener = threading.Thread(target=self._hear_announcement, args=(agent, self._pid), name="announcements", daemon=True)
            self._listener.start()
        return True

    def _note_daemon(self, pid: int) -> None:
        if self._pid not in (0, pid):
            self._is_new = True
            self._state = "init"
        self._pid = pid

    def _note_announcement(self) -> None:
        if self._announced_at == -math.inf:
            self._announced_at = self.alive_at

    def _read_state(self, agent: AgentSocket) -> str:
        if agent.agent == "2.1":
            status = raw.ask(self._host, agent.socket, "daemon_status", raw.NO_OBJECTS, seconds=ASK_SECONDS)
            return str(at(status, "monitor", "nodes", local_name(), "monitor").get("status", ""))
        items = rest.get(self._host, agent.socket, f"/api/node?{urlencode({'node': local_name()})}", seconds=ASK_SECONDS).get("items")
        return str(at(items[0], "data", "monitor").get("state", "")) if isinstance(items, list) and items else ""

    def _hear_announcement(self, agent: AgentSocket, pid: int) -> None:
        """Agent 3 ends half a second after its announcement, which a question each second would miss."""
        query = urlencode({"filter": f"NodeMonitorUpdated,node={local_name()}"})
        with suppress(HaError):
            stream = Stream(str(agent.socket), f"{ROUTE}?{query}", 5 * ASK_SECONDS, "text/event-stream")
            rest_of_line = b""
            try:
                for chunk in iter(stream.read, b""):
                    *lines, rest_of_line = (rest_of_line + chunk).split(b"\n")
                    if any(map(_announces, lines)):
                        self._announcer = pid
                        self._note_announcement()
            finally:
                stream.close()


def _announces(line: bytes) -> bool:
    with suppress(ValueError):
        return at(json.loads(line.removeprefix(b"data:")), "node_monitor").get("state") in ANNOUNCING
    return False


def _find_listener(path: Path) -> int:
    with connect(str(path), ASK_SECONDS) as peer:
        pid: int = CREDENTIALS.unpack(peer.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, CREDENTIALS.size))[0]
    return pid
