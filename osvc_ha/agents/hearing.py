"""Asks either agent which nodes hear each other, without the services."""

from __future__ import annotations

import math
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from osvc_ha.agents import raw, rest
from osvc_ha.agents.monitors import at, reports_in
from osvc_ha.agents.om import Om
from osvc_ha.agents.sockets import AgentSocket, local_name
from osvc_ha.cluster.majority import ANNOUNCING, Word
from osvc_ha.cluster.v3 import list_beating_peers
from osvc_ha.host import Host
from osvc_ha.machine.threads import Thread
from osvc_ha.planner.errors import HaError

# Agent 2.1 reboots a node that is not frozen when it loses its majority. So its peers are missed at this share of its time-out.
EARLY_SHARE = 0.8
# Each question to a peer of agent 2.1 takes half a second of CPU. The first pause holds while that peer hears more than this node.
DOUBT_PAUSE = 3.0
CALM_PAUSE = 30.0
NO_OBJECTS_3 = "/api/cluster/status?namespace=none"


class Hearing(NamedTuple):
    """Holds what the daemon knows of each node, always with its own, and the arbitrators' votes. is_whole: it misses no node."""

    words: Mapping[str, Word]
    votes: tuple[int, int]
    is_whole: bool = True


def ask_hearing(agent: AgentSocket, timeout: float, host: Host, seconds: float) -> Hearing:
    """Ask this node's daemon. timeout: the heartbeat's. ObserveError if it does not answer within these seconds."""
    if agent.agent == "2.1":
        status = raw.ask(host, agent.socket, "daemon_status", raw.NO_OBJECTS, seconds=seconds)
        return read_hearing_of_2(status, local_name(), host.now() - EARLY_SHARE * timeout)
    return read_hearing_of_3(rest.get(host, agent.socket, NO_OBJECTS_3, seconds=seconds), local_name())


def read_hearing_of_3(status: Mapping[str, Any], local: str) -> Hearing:
    """Return the hearing in a status of agent 3."""
    entries = at(status, "cluster", "node")
    # A daemon answers before it has heartbeats.
    beating = list_beating_peers(entries, local) if at(entries, local, "daemon", "heartbeat") else frozenset()
    words = {local: Word("")}
    reports = reports_in("3", status, local)
    for name, report in reports.items():
        is_beating = name == local or name in beating
        words[name] = Word(report.state, None if name == local else report.sees, is_beating)
    return Hearing(words, reports[local].votes if local in reports else (0, 0))


def read_hearing_of_2(status: Mapping[str, Any], local: str, oldest: float) -> Hearing:
    """Return the hearing in a status of agent 2.1. oldest: a peer whose last heartbeat is older is missed, unless it has announced that."""
    beats = _read_last_beats(status)
    words = {local: Word("")}
    reports = reports_in("2.1", status, local)
    for name, report in reports.items():
        is_beating = name == local or beats.get(name, 0.0) > oldest
        if is_beating or report.state in ANNOUNCING:
            words[name] = Word(report.state, None, is_beating)
    is_whole = set(at(status, "cluster").get("nodes") or ()) <= words.keys()
    return Hearing(words, reports[local].votes if local in reports else (0, 0), is_whole)


def _read_last_beats(status: Mapping[str, Any]) -> dict[str, float]:
    """Map each peer to when a receiver of agent 2.1 last heard it."""
    beats: dict[str, float] = {}
    for thread in (name for name in status if name.startswith("hb#") and name.endswith(".rx")):
        peers = at(status, thread, "peers")
        for peer in peers:
            last = at(peers, peer).get("last")
            if at(peers, peer).get("beating") and isinstance(last, (int, float)):
                beats[peer] = max(last, beats.get(peer, last))
    return beats


class Hearsay:
    """Asks the peers of agent 2.1 whom they hear, while a node is missing. Their heartbeats do not tell that."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._asking = Thread()
        self._asked_at = -math.inf
        # The nodes that this one knew when it asked, and the answers by peer.
        self._known: frozenset[str] = frozenset()
        self._answers: dict[str, frozenset[str]] = {}

    def complete(self, hearing: Hearing, timeout: float) -> Hearing:
        """Return the hearing with the answers that have come. It never waits for one."""
        known = frozenset(hearing.words)
        if known != self._known:
            self._known = known
            self._answers = {}
            self._asked_at = -math.inf
        answers = self._answers
        pause = DOUBT_PAUSE if any(heard - known for heard in answers.values()) else CALM_PAUSE
        if not hearing.is_whole and not self._asking.is_alive() and self._host.monotonic() - self._asked_at >= pause:
            self._asked_at = self._host.monotonic()
            self._asking = Thread(target=self._ask_peers, args=(known - {local_name()}, timeout, answers), name="hearsay", daemon=True)
            self._asking.start()
        return hearing._replace(words={name: word._replace(hears=answers.get(name)) for name, word in hearing.words.items()})

    def _ask_peers(self, peers: frozenset[str], timeout: float, answers: dict[str, frozenset[str]]) -> None:
        for peer in sorted(peers):
            with suppress(HaError):
                beats = _read_last_beats(Om("2.1", "om", self._host).status(peer))
                # The peer's newest beat stands for its clock. An answer is kept for long, so it must not take our backing away.
                newest = max(beats.values(), default=0.0)
                answers[peer] = frozenset({peer, local_name(), *(name for name, last in beats.items() if newest - last < timeout / 2)})
