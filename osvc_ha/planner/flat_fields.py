"""Keeps systems working that were written when all optional fields of ``System`` stood side by side."""

from __future__ import annotations

from operator import attrgetter
from typing import Any, TypeVar

ClassT = TypeVar("ClassT")
# The fields up to ``guard`` have kept their places.
UNCHANGED = 9
# Former field -> where it is now, in the former order. ``glance`` only saved time, and is ignored.
FLAT = {
    "notes": "reporting.notes",
    "facts": "reporting.facts",
    "apply_all": "execution.apply_all",
    "needs": "requires.packages",
    "stops_alone": "execution.stops_alone",
    "glance": "",
    "servers": "failover.servers",
    "takes_over": "failover.takes_over",
    "takeover_pause": "failover.takeover_pause",
    "neighbours": "failover.neighbours",
    "programs": "requires.programs",
    "ports": "requires.ports",
    "stepwise": "execution.stepwise",
    "measures": "reporting.measures",
    "group": "reporting.group",
    "local": "execution.local",
}


def accepts_flat_fields(record: ClassT) -> ClassT:
    """Let the class take and show the former fields, too."""
    changed: Any = record
    grouped = changed.__init__

    def __init__(self: Any, *values: Any, **named: Any) -> None:
        flat = {**dict(zip(FLAT, values[UNCHANGED:])), **{name: named.pop(name) for name in FLAT if name in named}}
        grouped(self, *values[:UNCHANGED], **named)
        for name, value in flat.items():
            group, _, field = FLAT[name].partition(".")
            if group:
                object.__setattr__(self, group, getattr(self, group)._replace(**{field: value}))

    changed.__init__ = __init__
    for name, place in FLAT.items():
        setattr(changed, name, property(attrgetter(place)) if place else None)
    return record
