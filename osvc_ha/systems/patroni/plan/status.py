"""What the status says beside the steps of a start. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Tuple

from osvc_ha.planner.measures import Measures, of_group
from osvc_ha.planner.types import Facts
from osvc_ha.systems.patroni.config import LOG
from osvc_ha.systems.patroni.state import Actual, Desired
from osvc_ha.systems.patroni.state.keys import PAUSED

from .steps import heirs

LITTLE_SPACE = 0.05


def notes(actual: Actual, desired: Desired) -> Tuple[str, ...]:
    """Warnings of a member that runs."""
    return (*_of_cluster(actual, desired), *_of_member(actual, desired)) if desired.local in actual.answers else ()


def _of_cluster(actual: Actual, desired: Desired) -> Iterator[str]:
    config, stored = desired.config, actual.stored
    if actual.paused:
        yield f"Patroni is paused, so nothing fails over; {config.patronictl('resume')} ends that"
    primaries = [*(node for node, one in actual.answers.items() if one.primary), *actual.strays]
    if len(primaries) > 1:
        yield f"{' and '.join(primaries)} each run as a primary, and etcd names {stored.leader or 'none'}; see docs/operations-postgres.md"
    for node in desired.staying:
        if node not in actual.answers and stored.members.get(node, {}).get("state") == "running":
            yield f"{node} does not answer on port {config.rest_port}, which elections and listeners need; check Patroni and the firewall"
    if stored.leader == desired.local and len(desired.scope) > 1 and not heirs(actual):
        yield "no replica can take over"
    if stored.is_begun and not config.synchronous:
        yield "synchronous=false, so a failover can lose acknowledged commits"
    if PAUSED in stored.raw:
        yield f"the poolers are paused for a move from {stored.raw[PAUSED]}"


def _of_member(actual: Actual, desired: Desired) -> Iterator[str]:
    config = desired.config
    if actual.given.trouble:
        yield f"{actual.given.trouble}; the last good configuration stays in force"
    if actual.answers[desired.local].pending_restart:
        yield "a changed parameter needs a restart; restart this service on one node after the other"
    if actual.disk.free < LITTLE_SPACE:
        yield f"only {actual.disk.free:.0%} of the disk of {config.directory} is free; PostgreSQL stops when it is full"
    if actual.server.unarchived:
        yield f"WAL file {actual.server.unarchived} cannot be archived, so WAL piles up; {config.file(LOG)} says why"


def facts(actual: Actual, desired: Desired) -> Facts:
    """Who leads, and how the others follow."""
    stored, here = actual.stored, actual.answers.get(desired.local)
    if here is None or actual.no_etcd:
        return ()
    leader = actual.answers.get(stored.leader)
    lags = [f"{node} {max(0, leader.lsn - one.lsn)} bytes" for node, one in actual.answers.items() if leader and leader != one and one.lsn]
    return (
        ("leader", stored.leader or "none"),
        ("synchronous standbys", " ".join(stored.standbys) or "none"),
        ("lag", ", ".join(lags) or "no replica"),
        ("timeline", str(here.timeline or "unknown")),
        ("paused", "yes" if actual.paused else "no"),
    )


def measures(actual: Actual, desired: Desired) -> Measures:
    """The group in numbers."""
    name = next((node for node, one in actual.answers.items() if one.primary and actual.stored.leader in (node, "")), "")
    leader, here = actual.answers.get(name), actual.answers.get(desired.local)
    healthy = 1 + len(leader.streaming.keys() & actual.answers.keys()) if leader else 0
    lag = leader.lsn - here.lsn if leader and here and here.lsn else None
    return of_group(desired.local, name, not actual.no_etcd and not actual.paused, len(desired.scope), healthy, lag_bytes=lag)
