"""What plans make of measured round trips.

The one that a proxy's configuration allows for has few steps, rises at once and falls late, because a reload ends sessions.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

FARTHEST = 0.5
# Seconds. The keywords' own margins cover a round trip up to this.
NEAR = 0.01
# Milliseconds.
STEPS = (20, 40, 70, 120, 170, 240, 340, round(1000 * FARTHEST))
HOLD_SECONDS = 3600.0
REMARK = "# Allows for a round trip of {} ms to the other nodes.\n"
_REMARK = re.compile("\n" + REMARK.format(r"(\d{1,3})"))


def step_for(seconds: float) -> int:
    """Return the lowest step that covers a round trip; 0 for a near node."""
    return 0 if seconds <= NEAR else next((step for step in STEPS if step >= 1000 * seconds), STEPS[-1])


def steady(noted: int, needed: int, watched: float) -> int:
    """Return the next value.

    needed: the highest step of the last HOLD_SECONDS. watched: for how many seconds the nodes have been probed.
    """
    return needed if needed > noted or (2 * needed < noted and watched >= HOLD_SECONDS) else noted


def remark(step: int) -> str:
    """Return the line by which a file remembers its step."""
    return REMARK.format(step) if step else ""


def noted_in(text: str | None) -> int:
    """Return the step of a file."""
    found = _REMARK.search(text or "", 0, 1000)
    return int(found.group(1)) if found else 0


def far_ones(nodes: Iterable[str], round_trips: Mapping[str, int]) -> frozenset[str]:
    """Return those of these nodes that are clearly farther away than the nearest of them.

    round_trips: milliseconds from the old leader's node.
    Of three nodes, the one that is nearer to the old leader is never farther from a majority than the other one.
    """
    known = {node: round_trips[node] for node in nodes if node in round_trips}
    return frozenset(node for node, trip in known.items() if trip > 2 * min(known.values()) + 1000 * NEAR)
