"""The loop of every load client that runs as a program.

A client stops when its standard input ends. That also happens when its parent is killed, so no load outlives a run.
"""

from __future__ import annotations

import select
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Protocol

from osvc_ha.admin.drill.ledger import Op, Outcome
from osvc_ha.plugins.drills import DrillClient


@dataclass
class Worker:
    """Writes numbers to a DrillClient.

    judge: (one of the errors, whether there was a connection) -> the outcome, and whether the write may have been done.
    persistent: keep the connection after a success. recovers: keep it after an error too, because the library connects again.
    """

    connect: Callable[[], DrillClient]
    errors: tuple[type[Exception], ...]
    judge: Callable[[Exception, bool], tuple[Outcome, bool]]
    persistent: bool = True
    recovers: bool = False
    _store: DrillClient | None = None

    def operate(self, number: int) -> Op:
        """Do one operation. Its time includes connecting."""
        at = time.time()
        began = time.perf_counter()
        outcome = Outcome.OK
        unknown = False
        try:
            self._store = self._store or self.connect()
            self._store.write(number)
        except self.errors as error:
            outcome, unknown = self.judge(error, self._store is not None)
        done = Op(number, at, time.perf_counter() - began, outcome, unknown, getattr(self._store, "role", ""))
        if self._store is not None and not (self.persistent and (done.ok or self.recovers)):
            self._store.close()
            self._store = None
        return done


def outcome_of(error: Exception) -> Outcome:
    """Return what an error of a connection means for its operation."""
    if isinstance(error, TimeoutError):
        return Outcome.TIMEOUT
    if isinstance(error, ConnectionRefusedError):
        return Outcome.REFUSED
    if isinstance(error, ConnectionError):
        return Outcome.RESET
    return Outcome.ERROR


class Operates(Protocol):
    """A client that executes one operation at a time."""

    def operate(self, number: int) -> Op:
        """Execute it and return its outcome."""


def work(worker: Operates, rate: float, records: str) -> None:
    """Operate so many times a second, with a line for each in the file ``records``, until the standard input ends."""
    with open(records, "a", buffering=1, encoding="ascii") as sink:
        for number in ticks(rate, sys.stdin.fileno()):
            sink.write(worker.operate(number).line())


def ticks(rate: float, stop: int) -> Iterator[int]:
    """Yield rising numbers from 1, each when it is due."""
    due = time.monotonic()
    number = 0
    while not select.select([stop], [], [], max(0.0, due - time.monotonic()))[0]:
        number += 1
        yield number
        # After a stall continue at the normal rate. Catching up would be an additional burst of load.
        due = max(due + 1 / rate, time.monotonic())
