"""Records what clients saw, and sums it up. Pure: no clock, no I/O.

An operation has one of three results. Acknowledged: the server confirmed it, so losing it later is data loss. Unknown: it was sent,
but no answer came (reset, time-out); it may or may not exist, and neither is a loss. Refused: it was never sent, or the server
refused it.

An outage lasts from the *start* of the last success to the *end* of the next one. The server executed each of them at some moment in
between, so this is the maximum that a client can have missed.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, replace
from enum import Enum

from osvc_ha.planner.errors import ConfigError


class Outcome(Enum):
    """How one operation ended."""

    OK = "ok"
    REFUSED = "refused"
    RESET = "reset"
    TIMEOUT = "timeout"
    READONLY = "readonly"
    NOREPLICAS = "noreplicas"
    UNAVAILABLE = "unavailable"
    ERROR = "error"


@dataclass(frozen=True)
class Op:
    """One operation. ``at``: seconds since the epoch at its start; ``latency``: seconds, connecting included.

    number: the value a writer wrote, unique and rising per client.
    unknown: it was sent and never answered, so only the server knows whether it was done.
    role: what ROLE answered on that connection (``master``, ``slave``), empty when it was not asked.
    """

    number: int
    at: float
    latency: float
    outcome: Outcome
    unknown: bool = False
    role: str = ""

    @property
    def end(self) -> float:
        """Seconds since the epoch when the answer, or the error, arrived."""
        return self.at + self.latency

    @property
    def ok(self) -> bool:
        """Did the server confirm it?"""
        return self.outcome is Outcome.OK

    def line(self) -> str:
        """Return one line of a client's file."""
        return f"{self.number} {self.at:.6f} {self.latency:.6f} {self.outcome.value} {int(self.unknown)} {self.role or '-'}\n"


def parse_ops(text: str) -> tuple[Op, ...]:
    """Return the operations of a client's file. A last line still being written is left for the next reading."""
    return tuple(_parse_op(line) for line in text.splitlines(keepends=True) if line.endswith("\n"))


def _parse_op(line: str) -> Op:
    try:
        number, at, latency, outcome, unknown, role = line.split()
        return Op(int(number), float(at), float(latency), Outcome(outcome), unknown == "1", "" if role == "-" else role)
    except ValueError as error:
        raise ConfigError(f"client record {line.strip()!r}: not an operation; this file was not written by a drill client") from error


@dataclass(frozen=True)
class Ledger:
    """One client's operations in order of start, over ``since``..``until`` (seconds since the epoch)."""

    client: str
    ops: tuple[Op, ...]
    since: float
    until: float
    writes: bool = True
    persistent: bool = False

    @classmethod
    def of(cls, client: str, ops: Iterable[Op], writes: bool = True, persistent: bool = False) -> Ledger:
        """Return a whole run: it begins with its first operation and ends with its last."""
        ordered = tuple(sorted(ops, key=lambda op: (op.at, op.number)))
        since = ordered[0].at if ordered else 0.0
        return cls(client, ordered, since, max((op.end for op in ordered), default=since), writes, persistent)

    def window(self, since: float, until: float) -> Ledger:
        """Return the operations that began in [since, until): windows side by side share none and drop none."""
        return replace(self, ops=tuple(op for op in self.ops if since <= op.at < until), since=since, until=until)

    @property
    def acked(self) -> frozenset[int]:
        """Numbers of the writes the server acknowledged; empty for a reader."""
        return frozenset(op.number for op in self.ops if op.ok and self.writes)

    @property
    def unknown(self) -> frozenset[int]:
        """Numbers of the writes that were sent and never answered; empty for a reader."""
        return frozenset(op.number for op in self.ops if op.unknown and self.writes)

    @property
    def failed(self) -> tuple[Op, ...]:
        """Every operation without success, including the unknown ones."""
        return tuple(op for op in self.ops if not op.ok)

    @property
    def misrouted(self) -> int:
        """The number of operations that a replica answered; also 0 if ROLE was not asked."""
        return sum(op.role == "slave" for op in self.ops)

    @property
    def stall(self) -> float:
        """Seconds that the slowest successful operation took."""
        return max((op.latency for op in self.ops if op.ok), default=0.0)

    @property
    def outage(self) -> float:
        """Seconds of the longest interval without a success; the edges of the window count as its ends."""
        longest = 0.0
        last = self.since
        for op in self.ops:
            if op.ok:
                longest = max(longest, op.end - last)
                last = op.at
        return max(longest, self.until - last)

    def first_ok_after(self, moment: float) -> float | None:
        """Return when the first success that began at or after ``moment`` was answered, None if there was none."""
        return next((op.end for op in self.ops if op.ok and op.at >= moment), None)


def find_lost_writes(acked: AbstractSet[int], survivors: AbstractSet[int]) -> frozenset[int]:
    """Acknowledged writes that the final master does not have."""
    return frozenset(acked - survivors)


@dataclass(frozen=True)
class Summary:
    """Several clients over the same time. Outages and stalls are those of the worst client, in seconds.

    failed: failed operations of the worst client. lost: None when nobody looked at the final master.
    An outage is None when no client of that sort ran.
    """

    clients: int
    outage_reconnecting: float | None
    outage_persistent: float | None
    stall: float
    failed: int
    acked: int
    unknown: int
    lost: int | None
    misrouted: int
    outcomes: Mapping[str, int]

    @property
    def outage(self) -> float:
        """The longest outage of either sort of client."""
        return max(self.outage_reconnecting or 0.0, self.outage_persistent or 0.0)


def summarise(ledgers: Sequence[Ledger], survivors: Mapping[str, AbstractSet[int]] | None = None) -> Summary:
    """Add up clients. ``survivors``: per client, the numbers that the final master holds.

    ConfigError when a writer is missing from ``survivors``: silence would count as no loss.
    """
    lost = None
    if survivors is not None:
        lost = sum(len(find_lost_writes(each.acked, _find_survivors(survivors, each))) for each in ledgers if each.writes)
    return Summary(
        clients=len(ledgers),
        outage_reconnecting=max((each.outage for each in ledgers if not each.persistent), default=None),
        outage_persistent=max((each.outage for each in ledgers if each.persistent), default=None),
        stall=max((each.stall for each in ledgers), default=0.0),
        failed=max((len(each.failed) for each in ledgers), default=0),
        acked=sum(len(each.acked) for each in ledgers),
        unknown=sum(len(each.unknown) for each in ledgers),
        lost=lost,
        misrouted=sum(each.misrouted for each in ledgers),
        outcomes=dict(sorted(Counter(op.outcome.value for each in ledgers for op in each.ops).items())),
    )


def _find_survivors(survivors: Mapping[str, AbstractSet[int]], ledger: Ledger) -> AbstractSet[int]:
    if ledger.client not in survivors:
        raise ConfigError(f"client {ledger.client}: its writes were not read back; pass its set to summarise()")
    return survivors[ledger.client]
