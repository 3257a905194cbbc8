"""When and where each container ran, by the beats that it has sent. Pure."""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Sequence
from typing import NamedTuple

# A container beats five times a second. One that is silent for longer than this has ended, or is paused.
SILENCE = 1.0
# A node that wakes from a pause runs its containers for a moment, before any of its processes can act.
WAKING = 1.0


class Stretch(NamedTuple):
    """A time in which one run of a container was never silent."""

    name: str
    run: str
    node: str
    first: float
    last: float


class Wake(NamedTuple):
    node: str
    at: float


class Overlap(NamedTuple):
    """Two runs of one container at a time. woken: one of them went on when its node woke, and ``seconds`` count from there."""

    name: str
    nodes: tuple[str, str]
    began: float
    seconds: float
    woken: bool

    @property
    def is_excused(self) -> bool:
        return self.woken and self.seconds <= WAKING


def add_beat(stretches: list[Stretch], name: str, run: str, node: str, at: float) -> None:
    """Prolong the run's last stretch, or begin a new one."""
    for index in reversed(range(len(stretches))):
        known = stretches[index]
        if known.run == run and at - known.last <= SILENCE:
            stretches[index] = known._replace(last=max(at, known.last))
            return
    stretches.append(Stretch(name, run, node, at, at))


def find_overlaps(stretches: Iterable[Stretch], wakes: Sequence[Wake], since: float) -> list[Overlap]:
    """Return the overlaps that have lasted beyond ``since``."""
    overlaps = []
    for one, other in itertools.combinations([stretch for stretch in stretches if stretch.last > since], 2):
        began = max(one.first, other.first)
        ended = min(one.last, other.last)
        if one.name == other.name and one.run != other.run and began <= ended:
            woke = _find_wake(one if one.first == began else other, wakes)
            overlaps.append(Overlap(one.name, (one.node, other.node), began, ended - (woke or began), woke is not None))
    return overlaps


def _find_wake(stretch: Stretch, wakes: Sequence[Wake]) -> float | None:
    return next((wake.at for wake in wakes if wake.node == stretch.node and 0 <= stretch.first - wake.at <= WAKING), None)


def list_changes(stretches: Sequence[Stretch], since: float, now: float) -> list[str]:
    """Return what has happened to the containers, in its order: `app stops on n1`."""
    changes = []
    for stretch in stretches:
        same = [other for other in stretches if other.run == stretch.run]
        if stretch.first > since and stretch == same[0]:
            changes.append((stretch.first, f"{stretch.name} starts on {stretch.node}"))
        # The last beat of a container that has ended at once is a little older than the fault.
        if since - SILENCE < stretch.last < now - SILENCE:
            verb = "stops" if stretch == same[-1] else "pauses"
            changes.append((stretch.last, f"{stretch.name} {verb} on {stretch.node}"))
    return [f"{what} at {max(0, at - since):.0f}" for at, what in sorted(changes)]
