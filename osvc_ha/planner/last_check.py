"""The result of a follower's last check, in a file for its resource, ``osvc-ha status`` and ``osvc-ha doctor``. Pure.

{"format": 1, "pid": 4711, "looked_at": 1790000000.0, "problem": "",
 "systems": {"haproxy": {"status": "up", "lines": [...], "facts": [["name", "value"]]}}}
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from osvc_ha.planner.errors import ObserveError
from osvc_ha.planner.reconcile import Health
from osvc_ha.planner.records import Format
from osvc_ha.planner.types import Status


class Seen(NamedTuple):
    """One check. looked_at: seconds since the epoch. problem: why the cluster could not be read, or "". systems: name -> health."""

    pid: int = 0
    looked_at: float = 0.0
    problem: str = ""
    systems: Mapping[str, Health] = {}


def troubles(seen: Seen) -> tuple[str, ...]:
    """Return the problems that the follower cannot solve, one sentence each."""
    problem = (f"the follower cannot read the cluster: {seen.problem}",) if seen.problem else ()
    return (*problem, *(f"{name}: {line}" for name, health in sorted(seen.systems.items()) for line in health.lines))


class _Stored(NamedTuple):
    """A check in its file."""

    pid: int = 0
    looked_at: float = 0.0
    problem: str = ""
    systems: Mapping[str, Mapping[str, Any]] = {}


SEEN_FORMAT = Format(_Stored, 1, in_status=True)


def render_seen(seen: Seen) -> str:
    """Return the file."""
    systems = {name: {"status": health.status.value, "lines": health.lines, "facts": health.facts} for name, health in seen.systems.items()}
    return SEEN_FORMAT.dump(_Stored(seen.pid, seen.looked_at, seen.problem, systems)) + "\n"


def parse_seen(text: str | None) -> Seen:
    """Parse the file. A missing, damaged or unknown one counts as no check; the next check replaces it."""
    try:
        stored = SEEN_FORMAT.load(text or "{}", "the follower's last check")
        systems = {name: _health(reported) for name, reported in stored.systems.items()}
    except (ObserveError, ValueError, TypeError, AttributeError, KeyError):
        return Seen()
    return Seen(stored.pid, stored.looked_at, stored.problem, systems)


def _health(reported: Mapping[str, Any]) -> Health:
    facts = tuple((str(name), str(value)) for name, value in reported.get("facts", ()))
    return Health(Status(reported["status"]), tuple(str(line) for line in reported.get("lines", ())), facts)
