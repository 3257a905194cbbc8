"""The course of a drill: load, one fault, the recovery, and the verdict."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from typing import Optional

from osvc_ha.drill.ledger import Ledger
from osvc_ha.planner.errors import ApplyError, HaError, UnsafePlan

from .fault import FAULTS, MADE, UNDONE, holding
from .target import Door, Target
from .timeline import all_events
from .traffic import Traffic
from .verdict import Verdict, rates

CALM = 2.0


def refuse_degraded(target: Target) -> str:
    """The leader's node. UnsafePlan when one more fault might be too many."""
    leader, lacks = target.state()
    if lacks:
        raise UnsafePlan(f"{target.path} is degraded: {lacks}; mend that before a drill")
    return leader


def run(target: Target, fault: str, door: Door, rate: float, seconds: float, say: Callable[[str], None]) -> Verdict:
    """seconds: for the clients to be served again, and then for the service to be whole."""
    host = target.host
    _refuse_second(target, door)
    leader = refuse_degraded(target)
    with holding(target, leader, fault, door, seconds) as holder:
        with target.opened(door) as store:
            store.drop()
            store.prepare()
        with Traffic(target, door, rate) as traffic:
            if not _served(target, traffic, 5 * CALM):
                raise ApplyError(f"the clients are not served, so no fault is made: {traffic.last_error}")
            say(FAULTS[fault].format(node=leader))
            zero, epoch = time.monotonic(), host.now()
            holder.go_on(MADE)
            if fault == "manual":
                host.wait(lambda: not traffic.flows(time.monotonic() - CALM) or any(not op.ok for op in traffic.writes), seconds, 0.1)
            say("clients are served" if _served(target, traffic, seconds) else f"clients are still not served: {traffic.last_error}")
            say("the fault may end now; waiting until the service is whole")
            if fault != "manual":
                holder.go_on(UNDONE)
            host.wait(lambda: not target.state()[1], seconds, 1.0)
            served = _served(target, traffic, seconds / 2)
        writer, reader = Ledger.of("writer", traffic.writes), Ledger.of("reader", traffic.reads, writes=False)
        lost = _lost(target, door, writer)
        # The holder does that too, unless its node has lost its power.
        target.tidy(door)
    (events, notes), (successor, lacks) = all_events(target), target.state()
    return Verdict(
        target.path,
        fault,
        (leader, successor),
        {one.client: round(one.outage, 3) for one in (writer, reader)},
        len(writer.acked),
        lost,
        traffic.stale,
        lacks or ("" if served else f"clients are not served: {traffic.last_error}"),
        [one._replace(at=round(one.at - epoch, 3)) for one in events if one.at >= epoch],
        {one.client: rates(one, zero) for one in (writer, reader)},
        notes,
    )


def _refuse_second(target: Target, door: Door) -> None:
    """After its fault, the lock of another drill is on a node that leads no more. Its numbers show it."""
    with target.opened(door) as store:
        before = list(store.newest(1))
        if before and target.host.wait(lambda: list(store.newest(1)) != before, CALM, 0.1):
            raise UnsafePlan(f"another drill runs on {target.path}; wait for its end")


def _served(target: Target, traffic: Traffic, seconds: float) -> bool:
    """Not at once: a listener closes only after its checks have failed."""
    since = time.monotonic() + CALM
    return target.host.wait(lambda: traffic.flows(since), CALM + seconds)


def _lost(target: Target, door: Door, writer: Ledger) -> Optional[int]:
    with suppress(HaError), target.opened(door) as store:
        # A write that was sent again may be there several times.
        return len(writer.acked - set(store.newest(4 * len(writer.ops))))
    return None
