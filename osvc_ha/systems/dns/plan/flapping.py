"""When nodes went and came back, as the writer remembers it, so that a flapping node causes few DNS writes. Pure.

Only deviations are stored: a silent node, and an ingress node that left or has just returned. A new writer (after a reboot or
a move) remembers nothing, so a silent node then gets its whole grace period again.
"""

from __future__ import annotations

import json
from collections.abc import Mapping

from osvc_ha.planner.types import Step
from osvc_ha.systems.dns.state import Actual, Turn
from osvc_ha.systems.dns.state.wanted import Desired

NODE = "node:"
INGRESS = "ingress:"
Memory = Mapping[str, Turn]


def turned(actual: Actual, desired: Desired) -> Memory:
    """Return the memory after this check; the same object when nothing changed."""
    seen = {NODE + name: alive for name, alive in desired.alive.items()}
    seen.update({INGRESS + name: name in desired.ingress for name in desired.ingress_scope})
    fresh = {key: Turn(well, actual.now) for key, well in seen.items() if _is_news(actual.memory.get(key), well)}
    if not fresh:
        return actual.memory
    kept = {key: turn for key, turn in actual.memory.items() if key in seen and not _is_over(key, turn, actual.now, desired)}
    return {**kept, **fresh}


def _is_news(before: object, well: bool) -> bool:
    """Did the state change? A node that is not remembered was well."""
    return not well if not isinstance(before, Turn) else before.well is not well


def _is_over(key: str, turn: Turn, now: float, desired: Desired) -> bool:
    """Can this entry be forgotten: the node is well, and for long enough?"""
    return turn.well and (key.startswith(NODE) or now - turn.since >= desired.config.settle)


def is_gone(memory: Memory, node: str, now: float, grace: float) -> bool:
    """Has the node been silent for the whole grace period?"""
    turn = memory.get(NODE + node)
    return turn is not None and not turn.well and now - turn.since >= grace


def is_settled(memory: Memory, node: str, now: float, settle: float) -> bool:
    """Has the ingress node been up for ``settle`` seconds, so that it may return to the round robin?"""
    turn = memory.get(INGRESS + node)
    return turn is None or (turn.well and now - turn.since >= settle)


def remember(before: Memory, after: Memory) -> tuple[Step, ...]:
    """Return the step that stores the memory; () when nothing changed."""
    if before is after:
        return ()
    news = sorted(key for key, turn in after.items() if before.get(key) != turn)
    said = ", ".join(f"{key.partition(':')[2]} {_words(key, after[key].well)}" for key in news)
    names = tuple((key.replace(":", " "), f"{after[key].since:.0f}") for key in news)
    return (Step("remember", "since when", f"{said or 'nodes left the cluster'}; the time is recorded", names, render(after)),)


def _words(key: str, well: bool) -> str:
    if key.startswith(NODE):
        return "is back" if well else "is silent"
    return "is an ingress node again" if well else "is no longer an ingress node"


def render(memory: Memory) -> str:
    """Return the memory as the text of its file."""
    return json.dumps({key: [turn.well, turn.since] for key, turn in sorted(memory.items())})


def parse(text: str) -> Memory:
    """Return the memory from the text of its file. A broken file counts as empty, which costs a grace period and no record."""
    try:
        found = json.loads(text or "{}")
        return {str(key): Turn(bool(well), float(since)) for key, (well, since) in found.items()}
    except ValueError, TypeError, AttributeError, RecursionError:
        return {}
