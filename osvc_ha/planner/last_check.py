"""The result of a follower's last check, in a file for its resource, ``osvc-ha status`` and ``osvc-ha doctor``. Pure.

{"pid": 4711, "looked_at": 1790000000.0, "problem": "",
 "systems": {"haproxy": {"status": "up", "lines": [...], "facts": [["name", "value"]]}}}
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, NamedTuple, Optional, Tuple

from osvc_ha.planner.reconcile import Health
from osvc_ha.planner.types import Status


class Seen(NamedTuple):
    """One check. looked_at: seconds since the epoch. problem: why the cluster could not be read, or "". systems: name -> health."""

    pid: int = 0
    looked_at: float = 0.0
    problem: str = ""
    systems: Mapping[str, Health] = {}


def troubles(seen: Seen) -> Tuple[str, ...]:
    """Return the problems that the follower cannot solve, one sentence each."""
    problem = (f"the follower cannot read the cluster: {seen.problem}",) if seen.problem else ()
    return (*problem, *(f"{name}: {line}" for name, health in sorted(seen.systems.items()) for line in health.lines))


def render_seen(seen: Seen) -> str:
    """Return the file."""
    systems = {
        name: {"status": health.status.value, "lines": list(health.lines), "facts": [list(fact) for fact in health.facts]}
        for name, health in seen.systems.items()
    }
    document = {"pid": seen.pid, "looked_at": seen.looked_at, "problem": seen.problem, "systems": systems}
    return json.dumps(document, indent=1, sort_keys=True) + "\n"


def parse_seen(text: Optional[str]) -> Seen:
    """Parse the file. A missing, damaged or unknown one counts as no check; the next check replaces it."""
    try:
        found = json.loads(text or "{}")
        return Seen(
            pid=int(found.get("pid", 0)),
            looked_at=float(found.get("looked_at", 0.0)),
            problem=str(found.get("problem", "")),
            systems={str(name): _health(reported) for name, reported in found.get("systems", {}).items()},
        )
    except (ValueError, TypeError, AttributeError, KeyError, OverflowError, RecursionError):
        return Seen()


def _health(reported: Mapping[str, Any]) -> Health:
    facts = tuple((str(name), str(value)) for name, value in reported.get("facts", ()))
    return Health(Status(reported["status"]), tuple(str(line) for line in reported.get("lines", ())), facts)
