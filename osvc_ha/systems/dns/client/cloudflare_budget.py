"""Limits the API calls of this node. Cloudflare allows a user 1,200 calls in five minutes, over all tokens. Beyond that it
blocks the user for five minutes, and with it everybody else who uses the account.

All processes of the node share one small file. It counts calls in slots of ten seconds. A slot counts until all of it is older than
five minutes, so the count is never too low.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.records import DamagedRecord, Format, OtherFormat

FILE = "cloudflare-calls.json"
WINDOW = 300.0
SLOT = 10.0
LOCK_SECONDS = 5.0


class Counted(NamedTuple):
    """What the file has. calls: the number of a slot -> its calls. closed_until: no call is made before this time."""

    calls: Mapping[str, int]
    closed_until: float


COUNTED_FORMAT = Format(Counted, 1, in_status=True)


class Spent(HaError):
    """The limit is reached, and nothing was sent. ``wait``: seconds until the next call is allowed."""

    def __init__(self, words: str, wait: float) -> None:
        super().__init__(words)
        self.wait = wait


class Budget:
    """The calls of this node in the last five minutes."""

    def __init__(self, path: Path, most: int, host: Host) -> None:
        self.path = path
        self.most = most
        self.host = host

    def take(self) -> None:
        """Count a call before it is made. Raises Spent at the limit, and ApplyError when the file cannot be written."""
        with self.host.lock(self.path.with_suffix(".lock"), LOCK_SECONDS):
            now = self.host.now()
            slots, closed = self._read(now)
            if now < closed:
                wait = closed - now
                raise Spent(f"Cloudflare's rate limit is reached; next call in {wait:.0f} s", wait)
            if sum(slots.values()) >= self.most:
                wait = _until_one_is_free(slots, self.most, now)
                raise Spent(
                    f"this node's limit of Cloudflare API calls is reached ({sum(slots.values())} in five minutes, budget={self.most}); "
                    f"next call in {wait:.0f} s",
                    wait,
                )
            slot = int(now // SLOT)
            slots[slot] = slots.get(slot, 0) + 1
            self._write(slots, closed)

    def left(self) -> int:
        """Return how many calls may be made now."""
        now = self.host.now()
        slots, closed = self._read(now)
        return 0 if now < closed else max(0, self.most - sum(slots.values()))

    def close_until(self, when: float) -> None:
        """Make no call on this node before that time. Used after an HTTP 429."""
        with self.host.lock(self.path.with_suffix(".lock"), LOCK_SECONDS):
            slots, closed = self._read(self.host.now())
            self._write(slots, max(closed, when))

    def _read(self, now: float) -> tuple[dict[int, int], float]:
        """Return the slots that count, and the time until which calls are blocked. A broken file counts as empty."""
        kept = _parsed(self.host.read(self.path, lossy=True))
        if kept is None:
            return {}, 0.0
        slots, closed = kept
        # After the clock was set back, a time in the future must not block calls for ever.
        closed = closed if closed <= now + 2 * WINDOW else 0.0
        return {slot: calls for slot, calls in slots.items() if now - WINDOW < (slot + 1) * SLOT and slot * SLOT <= now}, closed

    def _write(self, slots: dict[int, int], closed: float) -> None:
        text = COUNTED_FORMAT.dump(Counted({str(slot): calls for slot, calls in slots.items()}, closed))
        self.host.replace(self.path, text + "\n")


def _parsed(text: str | None) -> tuple[dict[int, int], float] | None:
    try:
        kept = COUNTED_FORMAT.load(text or "", "the count of calls")
        return {int(slot): int(calls) for slot, calls in kept.calls.items()}, kept.closed_until
    except DamagedRecord, OtherFormat, ValueError, TypeError:
        return None


def _until_one_is_free(slots: dict[int, int], most: int, now: float) -> float:
    """Return the seconds until enough slots have left the window."""
    over = sum(slots.values()) - most + 1
    for slot in sorted(slots):
        over -= slots[slot]
        if over <= 0:
            return math.ceil((slot + 1) * SLOT + WINDOW - now)
    return WINDOW
