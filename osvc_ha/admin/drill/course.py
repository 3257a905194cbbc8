"""The course of a drill: load, one fault, the recovery, and the verdict."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

from osvc_ha.admin.drill.ledger import Ledger, Op, Outcome
from osvc_ha.host import Host
from osvc_ha.machine.dialogues import Dialogue
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import ApplyError, HaError, UnsafePlan
from osvc_ha.planner.values import endpoint
from osvc_ha.plugins.drills import LONG, SHORT, DrillClient
from osvc_ha.plugins.holder import hold_change, holding
from osvc_ha.plugins.target import OM_SECONDS, Target, Whereabouts
from osvc_ha.plugins.terminal.targets import open_target

from .faults import FAULTS, Order
from .loads import Load, make_database_load, make_volume_load
from .timeline import SKEW, gather_events
from .verdict import Verdict, count_rates

# One writer of rising numbers, and one reader that compares what it gets with what was acknowledged before it asked.


class Traffic:
    """Runs a writer and a reader while the context lasts. Times are those of time.monotonic, which no change of the clock moves."""

    def __init__(self, load: Load, rate: float) -> None:
        self.writes: list[Op] = []
        self.reads: list[Op] = []
        self.stale = 0
        self.last_error = ""
        self._load = load
        self._pause = 1 / rate
        self._acknowledged = 0
        self._ended = threading.Event()
        self._jobs = [(self._read, self.reads)]
        if load.writes:
            self._jobs.append((self._write, self.writes))
        self._threads = [threading.Thread(target=self._repeat_operation, args=job, daemon=True) for job in self._jobs]

    def __enter__(self) -> Traffic:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        for thread in self._threads:
            thread.join(LONG)

    def flows(self, since: float) -> bool:
        """Has the last operation of each succeeded, and begun after that time?"""
        return all(ops and ops[-1].ok and ops[-1].at >= since for _, ops in self._jobs)

    def _write(self, store: DrillClient, number: int) -> None:
        store.write(number)
        self._acknowledged = number

    def _read(self, store: DrillClient, number: int) -> None:
        due = self._acknowledged
        if max(store.newest(1), default=0) < due:
            self.stale += 1

    def _repeat_operation(self, operate: Callable[[DrillClient, int], None], ops: list[Op]) -> None:
        while not self._ended.wait(self._pause):
            began = time.monotonic()
            try:
                with self._load.opened(SHORT) as store:
                    while not self._ended.is_set():
                        operate(store, len(ops) + 1)
                        ops.append(Op(len(ops) + 1, began, time.monotonic() - began, Outcome.OK))
                        self._ended.wait(began + self._pause - time.monotonic())
                        began = time.monotonic()
            except HaError as error:
                self.last_error = str(error)
                ops.append(Op(len(ops) + 1, began, time.monotonic() - began, Outcome.ERROR))


CALM = 2.0
Say = Callable[[str], None]


class Writers(NamedTuple):
    """Says where a drill's clients write, by the option and its value."""

    option: str
    where: str


@answerable
def hold_fault(host: Host, where: Whereabouts, order: Order, writers: Writers | None) -> None:
    """Make a fault on this node at the caller's word, and undo it. Then remove what the clients have written."""
    target = open_target(where)
    tidy = None
    if writers and writers.option == "--mount":
        tidy = make_volume_load(target, Path(writers.where), order.node).tidy
    elif writers and target.system:
        tidy = make_database_load(target, endpoint(writers.where)).tidy
    hold_change(target, order.seconds, partial(FAULTS[order.kind].make, target, order), tidy)


def run(target: Target, order: Order, load: Load, rate: float, say: Say) -> Verdict:
    """Make one fault under load, and return the verdict. HaError when no fault was made."""
    host = target.host
    _refuse_second_drill(target, load)
    writers = Writers(load.option, load.where) if load.writes else None
    holder = Dialogue(target.reach(order.node, OM_SECONDS), hold_fault, target.locate(order.node), order, writers)
    with holding(holder) as go_on:
        with load.opened() as store:
            store.drop()
            store.prepare()
        with Traffic(load, rate) as traffic:
            if not _await_serving(target, traffic, 5 * CALM):
                raise ApplyError(f"the clients are not served, so no fault is made: {traffic.last_error}")
            # Again, for the question may have waited long for its answer.
            leader = target.leader()
            zero = time.monotonic()
            epoch = host.now()
            served = _go_through_fault(target, order, traffic, go_on, say)
        writer = Ledger.of("writer", traffic.writes)
        reader = Ledger.of("reader", traffic.reads, writes=False)
        lost = _count_lost_writes(load, writer)
        # The holder does that too, unless its node has lost its power.
        load.tidy()
    events, notes = gather_events(target)
    successor, lacks = target.state()
    if not lacks and not served:
        lacks = f"clients are not served: {traffic.last_error}"
    jump = host.now() - epoch - (time.monotonic() - zero)
    if abs(jump) > SKEW:
        events = []
        notes = [f"this node's clock jumped by {jump:+.0f} s, so the stages are left out"]
    clients = (writer, reader) if load.writes else (reader,)
    return Verdict(
        target.path,
        order.kind,
        (leader, successor),
        {ledger.client: round(ledger.outage, 3) for ledger in clients},
        len(writer.acked),
        lost,
        traffic.stale,
        lacks,
        [event._replace(at=round(event.at - epoch, 3)) for event in events if event.at >= epoch],
        {ledger.client: count_rates(ledger, zero) for ledger in clients},
        notes,
    )


def _go_through_fault(target: Target, order: Order, traffic: Traffic, go_on: Callable[[], object], say: Say) -> bool:
    """Make the fault, undo it, and wait for the recovery. Return whether the clients are served in the end."""
    host = target.host
    fault = FAULTS[order.kind]
    seconds = order.seconds
    say(str(order))
    go_on()
    host.sleep(fault.lasts)
    if order.kind == "manual":
        host.wait(lambda: not traffic.flows(time.monotonic() - CALM) or bool(traffic.last_error), seconds, 0.1)
    say("clients are served" if _await_serving(target, traffic, seconds) else f"clients are still not served: {traffic.last_error}")
    say("the fault may end now; waiting until the service is whole")
    try:
        go_on()
    except ApplyError:
        # A node that was reset has nothing to undo.
        if not fault.fatal and order.kind != "manual":
            raise
    else:
        if order.kind == "power":
            raise ApplyError(f"{order.node} has not rebooted, for it lacks CAP_SYS_BOOT; use --fault manual")
    host.wait(lambda: not target.state()[1], seconds, 1.0)
    return _await_serving(target, traffic, seconds / 2)


def _refuse_second_drill(target: Target, load: Load) -> None:
    """Raise UnsafePlan if another drill writes to the service. The lock of another drill may be on another node. Its numbers show it."""
    with load.opened() as store:
        before = list(store.newest(1))
        if before and target.host.wait(lambda: list(store.newest(1)) != before, CALM, 0.1):
            raise UnsafePlan(f"another drill runs on {target.path}; wait for its end")


def _await_serving(target: Target, traffic: Traffic, seconds: float) -> bool:
    """Wait until the clients are served. Not at once: a listener closes only after its checks have failed."""
    since = time.monotonic() + CALM
    return target.host.wait(lambda: traffic.flows(since), CALM + seconds)


def _count_lost_writes(load: Load, writer: Ledger) -> int | None:
    """Return the number of acknowledged writes that are missing; None if they cannot be read."""
    with suppress(HaError), load.opened() as store:
        # A write that was sent again may be there several times.
        return len(writer.acked - set(store.newest(4 * len(writer.ops))))
    return None
