"""Tells whether this node's daemon lives, and whom it and its peers hear.

A busy daemon answers late while its heartbeats go on. So the daemon also counts as alive while it takes CPU.
"""

from __future__ import annotations

import json
import math
import socket
import struct
import threading
from contextlib import suppress
from pathlib import Path
from urllib.parse import urlencode

from osvc_ha.agents import rest
from osvc_ha.agents.follow import ROUTE
from osvc_ha.agents.hearing import Hearing, Hearsay, ask_hearing
from osvc_ha.agents.monitors import at
from osvc_ha.agents.sockets import AgentSocket, find_agent, local_name
from osvc_ha.cluster.majority import ANNOUNCING, LEAST_SECONDS, NOT_BEATING, Signs
from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.machine.connect import connect
from osvc_ha.machine.http_client import Stream
from osvc_ha.planner.errors import HaError

ASK_SECONDS = 0.7
# Agent 3 tells whom its peers hear only with a copy of its whole status, which takes it ten times as long as its list of nodes.
WHOLE_SECONDS = 3.0
CREDENTIALS = struct.Struct("3i")


class Pulse:
    """Watches the daemon."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._hearsay = Hearsay(host)
        # The daemon that has listened last: its pid, its state, and the CPU that it had taken at the last check.
        self._pid = 0
        self._state = "idle"
        self._work: tuple[object, ...] = ()
        # The last sign of life of a daemon that has replaced another and is still beginning.
        self._begun_at: float | None = None
        # The daemon that has told its peers of a restart or a stop.
        self._announcer: int | None = None
        self._listener = threading.Thread()
        self._hearing: Hearing | None = None
        self._heard_at = -math.inf

    @property
    def is_announced(self) -> bool:
        """Do the peers wait for a daemon that has said it will be back? The first heartbeat of a new one ends their patience."""
        has_stalled = self._begun_at is not None and self._host.monotonic() - self._begun_at >= LEAST_SECONDS
        return self._announcer is not None and not has_stalled

    def check(self, elapsed: float, timeout: float, closely: bool, seconds: float = ASK_SECONDS) -> Signs:
        """Return the daemon's signs. timeout: the heartbeat's. closely: nothing that was read earlier will do. seconds: for its answer."""
        earlier = self._pid
        # A new daemon's first answer ends the announcement, which has still covered the time up to that answer.
        was_announced = self.is_announced
        hearing = self._ask_daemon(timeout, closely, seconds)
        is_alive = hearing is not None or self._has_worked() or self._pid != earlier
        if is_alive and self._begun_at is not None:
            self._begun_at = self._host.monotonic()
        if hearing is None:
            is_beating = is_alive and self._state not in (*NOT_BEATING, *ANNOUNCING)
            return Signs(elapsed, is_alive=is_beating, is_announced=self.is_announced)
        return Signs(elapsed, hearing.words, is_alive=True, is_announced=was_announced or self.is_announced, votes=hearing.votes)

    def _has_worked(self) -> bool:
        before = self._work
        self._work = processes.read_ticks(self._pid, self._host)
        return bool(self._work) and self._work[:1] == before[:1] and self._work != before

    def _ask_daemon(self, timeout: float, closely: bool, seconds: float) -> Hearing | None:
        try:
            agent = find_agent()
            # A new daemon listens before it answers, and while the last one is still ending.
            if not self._pid or not self._host.alive(self._pid) or self._announcer is not None:
                self._note_daemon(_find_listener(agent.socket))
            hearing = self._read_hearing(agent, timeout, closely, seconds)
        except HaError, OSError:
            return None
        self._work = processes.read_ticks(self._pid, self._host)
        self._state = hearing.words[local_name()].state
        if self._state in NOT_BEATING:
            return hearing
        self._begun_at = None
        if self._state in ANNOUNCING:
            self._announcer = self._pid
        # The announcement may have come by the stream after this answer was made.
        elif self._announcer != self._pid or agent.agent == "2.1":
            self._announcer = None
        if agent.agent == "3" and not self._listener.is_alive():
            self._listener = threading.Thread(target=self._hear_announcement, args=(agent, self._pid), name="announcements", daemon=True)
            self._listener.start()
        return hearing

    def _note_daemon(self, pid: int) -> None:
        if self._pid not in (0, pid):
            self._begun_at = self._host.monotonic()
            self._state = "init"
        self._pid = pid

    def _read_hearing(self, agent: AgentSocket, timeout: float, closely: bool, seconds: float) -> Hearing:
        if agent.agent == "2.1":
            return self._hearsay.complete(ask_hearing(agent, timeout, self._host, seconds), timeout)
        known = self._hearing
        is_recent = not closely and self._host.monotonic() - self._heard_at < WHOLE_SECONDS
        if known and is_recent and self._list_states(agent) == {name: word.state for name, word in known.words.items()}:
            return known
        self._heard_at = -math.inf
        self._hearing = ask_hearing(agent, timeout, self._host, seconds)
        self._heard_at = self._host.monotonic()
        return self._hearing

    def _list_states(self, agent: AgentSocket) -> dict[str, str]:
        items = rest.get(self._host, agent.socket, "/api/node", seconds=ASK_SECONDS).get("items") or ()
        return {str(at(item, "meta").get("node")): str(at(item, "data", "monitor").get("state", "")) for item in items}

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
