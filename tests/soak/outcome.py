"""What a fault has cost, as one line, and whether that is a failure. Pure."""

from __future__ import annotations

from typing import NamedTuple

from tests.soak.runs import Overlap

# A crash loop has many more.
MOST_CHANGES = 8


class Outcome(NamedTuple):
    """All moments are of one clock. healthy: None if the cluster has not healed, and then ``trouble`` says why. lost: by store."""

    began: float
    ended: float
    healthy: float | None
    trouble: str | None
    gaps: list[tuple[float, float]]
    changes: list[str]
    rebooted: list[str]
    lost: dict[str, int]
    overlaps: list[Overlap]


def list_failures(outcome: Outcome) -> list[str]:
    """Redis and a folder acknowledge before they replicate, so their losses are only counted. No fault calls for a reboot."""
    failures = [outcome.trouble] if outcome.trouble else []
    if outcome.lost.get("postgres"):
        failures.append(f"PostgreSQL has lost {outcome.lost['postgres']} acknowledged commits")
    failures += [f"{one.name} ran twice" for one in outcome.overlaps if not one.is_excused]
    failures += [f"{node} has rebooted by itself" for node in outcome.rebooted]
    return failures


def describe_outcome(outcome: Outcome) -> str:
    """`at` counts seconds from the fault's beginning, and `after` from its end."""
    gaps = [f"{ended - began:.1f} s at {began - outcome.began:.0f}" for began, ended in outcome.gaps]
    parts = [f"gaps: {', '.join(gaps) or 'none'}"]
    if outcome.healthy is not None:
        served = max([outcome.ended, *(ended for _, ended in outcome.gaps)])
        parts.append(f"served after {served - outcome.ended:.0f} s, healthy after {outcome.healthy - outcome.ended:.0f} s")
    parts.append(_describe_changes(outcome.changes))
    parts.append(f"reboots: {' '.join(outcome.rebooted) or 'none'}")
    parts.append(f"lost: {', '.join(f'{store} {count}' for store, count in outcome.lost.items()) or 'not read'}")
    parts.append(f"twice: {', '.join(_describe_overlap(one, outcome.began) for one in outcome.overlaps) or 'never'}")
    return " | ".join(parts)


def _describe_changes(changes: list[str]) -> str:
    if len(changes) > MOST_CHANGES:
        changes = [*changes[:2], f"{len(changes) - 4} more", *changes[-2:]]
    return ", ".join(changes) or "no start or stop"


def _describe_overlap(overlap: Overlap, since: float) -> str:
    when = "from the end of the pause" if overlap.woken else f"at {overlap.began - since:.0f}"
    return f"{overlap.name} on {' and '.join(overlap.nodes)} for {overlap.seconds:.1f} s {when}"
