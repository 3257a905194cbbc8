"""What the file drill.py of a system has, as ``DRILL``."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any, NamedTuple, Protocol

from osvc_ha.host import Host
from osvc_ha.planner.registry import load_part

# The key, database or table that a drill writes to, and removes.
SCRATCH = "osvc_ha_drill"
# For one operation of the load, and for everything else.
SHORT = 1.0
LONG = 10.0
# The time, the stage and the text of an event. A system without a leader yields them from `list_entries` in its timeline.py.
Entry = tuple[float, str, str]
STARTED = "started"


class DrillClient(Protocol):
    """A client of a listener, for one thread. After an error it is closed, and another is made."""

    def prepare(self) -> None:
        """Make the place for the numbers."""

    def write(self, number: int) -> None:
        """Return when the server has acknowledged it."""

    def newest(self, count: int) -> Iterable[int]:
        """Return the last numbers that the server has."""

    def drop(self) -> None:
        """Remove the place, if it is there."""

    def close(self) -> None:
        """End the connection."""


class Drill(NamedTuple):
    """Holds what a system offers for drills and timelines.

    store: (config, address, port, seconds, host) -> a client. errors: what its library raises.
    log: config -> the log that tells of elections. stages: a pattern in its lines -> the stage. parse: such a line -> time and text.
    """

    store: Callable[[Any, str, int, float, Host], DrillClient]
    errors: tuple[type[Exception], ...]
    log: Callable[[Any], Path]
    stages: Mapping[str, str]
    parse: Callable[[str], tuple[float, str]]


def load_drill(system: str) -> Drill:
    """Return the Drill of a system."""
    found: Drill = load_part(system, "drill").DRILL
    return found
