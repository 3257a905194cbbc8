"""What people have been told, what is new, and when it is this node's turn to say so. Pure: the caller gives the time.

Nobody is elected. The nodes stand in a line, with the last sender first, and each waits one turn longer than the one before it. A node
sends what the shared ledger still lacks at its turn. So the next one steps in for a sender that is lost, or has no node process.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import NamedTuple

from osvc_ha.cluster.types import Cluster
from osvc_ha.node.alerts.findings import LOST, Ending, Finding, read_kind
from osvc_ha.planner.records import DamagedRecord, Format

# Longer than the deadline of a message, and the ledger's way to the other nodes.
TURN_SECONDS = 45.0
# What begins within this time after a message waits for the next one. A node's loss or return does not wait.
GAP_SECONDS = 60.0
# Where only one link is cut, a third node still hears the lost one. It leaves the word "back" to the node that has told the loss.
WITNESS_SECONDS = 3600.0
UNSENT_SECONDS = 86400.0
MOST_UNSENT = 50


class Event(NamedTuple):
    """One line of a message. at: seconds since the epoch."""

    text: str
    is_fault: bool
    at: float


class Ledger(NamedTuple):
    """What people have been told. serial: grows with each change. sender: the node that has made the last one.

    told: the key of each finding -> its node; for a lost node, the one that has told it. unsent: a URL's mark -> what it has not taken yet.
    """

    serial: int = 0
    sender: str = ""
    told: Mapping[str, str] = {}
    unsent: Mapping[str, tuple[Event, ...]] = {}


class Change(NamedTuple):
    """A difference to the ledger. text: "" if it needs no message. begins: it is a finding, and not the end of one."""

    key: str
    text: str
    begins: bool
    node: str
    hold: float


class Turn(NamedTuple):
    """This node's place in the line, from 0, and the length of the line."""

    place: int = 0
    length: int = 1


LEDGER_FORMAT = Format(Ledger, 1)


def format_ledger(ledger: Ledger) -> str:
    """Return a ledger as JSON."""
    return LEDGER_FORMAT.dump(ledger)


def parse_ledger(text: str) -> Ledger:
    """Return the ledger in a text. A damaged one counts as empty: a repeated message is better than none."""
    try:
        return LEDGER_FORMAT.load(text, "the ledger of the alerts")
    except DamagedRecord:
        return Ledger()


def find_turn(ledger: Ledger, cluster: Cluster, is_behind: bool) -> Turn:
    """Return this node's turn. is_behind: another node has a newer ledger, so this one waits a round longer."""
    line = sorted(cluster.alive(), key=lambda node: (f"{LOST} {node}" in ledger.told, node != ledger.sender, node))
    place = line.index(cluster.local)
    if is_behind:
        place += len(line)
    return Turn(place, len(line))


def list_changes(
    ledger: Ledger, findings: Mapping[str, Finding], end: Callable[[str, str], Ending | None], witnesses: Collection[str]
) -> list[Change]:
    """Return the differences. end: as ``find_ending``, for a key and its node. witnesses: the other living nodes."""
    changes = [Change(key, found.text, True, found.node, found.hold) for key, found in findings.items() if key not in ledger.told]
    for key, node in ledger.told.items():
        ending = None if key in findings else end(key, node)
        if ending is not None:
            hold = WITNESS_SECONDS if read_kind(key) == LOST and node in witnesses else ending.hold
            changes.append(Change(key, ending.text, False, node, hold))
    return changes


class Timers:
    """Knows since when this node has seen each change, and each ledger."""

    def __init__(self) -> None:
        self._since: dict[tuple[str, bool], float] = {}
        self._serial: int | None = None
        self._written_at = -math.inf
        self._tried_at = -math.inf
        self._begun_at = math.inf

    def select_due(self, changes: Sequence[Change], ledger: Ledger, turn: Turn, now: float, not_before: float = -math.inf) -> list[Change]:
        """Return what this node has to tell now. Once something is due, all that is half due goes into the same message."""
        self._begun_at = min(self._begun_at, now)
        if ledger.serial != self._serial:
            self._written_at = -math.inf if self._serial is None else now
            self._serial = ledger.serial
            self._tried_at = -math.inf
        self._since = {(change.key, change.begins): self._since.get((change.key, change.begins), now) for change in changes}

        def find_moment(change: Change) -> float:
            gap = 0.0 if read_kind(change.key) == LOST else GAP_SECONDS
            return max(self._since[change.key, change.begins] + change.hold, self._written_at + gap, not_before)

        if now < min(map(find_moment, changes), default=math.inf) + turn.place * TURN_SECONDS:
            return []
        return [change for change in changes if now >= self._since[change.key, change.begins] + change.hold / 2]

    def is_retry_due(self, ledger: Ledger, turn: Turn, now: float) -> bool:
        """Is it this node's turn to try what is unsent? All nodes try, because one may have no way out."""
        first = max(self._written_at, self._begun_at) + (turn.place + 1) * TURN_SECONDS
        return bool(ledger.unsent) and now >= max(first, self._tried_at + turn.length * TURN_SECONDS)

    def note_try(self, now: float) -> None:
        """Note that this node tries to send."""
        self._tried_at = now


def add_changes(ledger: Ledger, changes: Sequence[Change], marks: Collection[str], local: str, now: float) -> Ledger:
    """Return the ledger with these changes told, and their lines unsent for each URL. now: seconds since the epoch."""
    ended = {change.key for change in changes if not change.begins}
    told = {key: node for key, node in ledger.told.items() if key not in ended}
    told.update((change.key, local if read_kind(change.key) == LOST else change.node) for change in changes if change.begins)
    ordered = sorted(changes, key=lambda change: (read_kind(change.key) != LOST, not change.begins))
    events = [Event(change.text, change.begins, now) for change in ordered if change.text]
    unsent = {mark: (*_keep_recent(ledger.unsent.get(mark, ()), now), *events) for mark in marks}
    return ledger._replace(told=told, unsent={mark: events for mark, events in unsent.items() if events})


def _keep_recent(events: Sequence[Event], now: float) -> Sequence[Event]:
    return [event for event in events if now - event.at < UNSENT_SECONDS][-MOST_UNSENT:]
