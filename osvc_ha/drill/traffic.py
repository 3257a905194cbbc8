"""One writer of rising numbers, and one reader that compares what it gets with what was acknowledged before it asked."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from typing import List

from osvc_ha.drill.ledger import Op, Outcome
from osvc_ha.planner.errors import HaError

from .loads import Load
from .parts import LONG, SHORT, Store


class Traffic:
    """They work while the context lasts. Times are those of time.monotonic, which no change of the clock moves."""

    def __init__(self, load: Load, rate: float) -> None:
        self.writes: List[Op] = []
        self.reads: List[Op] = []
        self.stale, self.last_error = 0, ""
        self._load, self._pause = load, 1 / rate
        self._acknowledged = 0
        self._ended = threading.Event()
        self._jobs = [(self._read, self.reads), *([(self._write, self.writes)] if load.writes else [])]
        self._threads = [threading.Thread(target=self._work, args=job, daemon=True) for job in self._jobs]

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

    def _write(self, store: Store, number: int) -> None:
        store.write(number)
        self._acknowledged = number

    def _read(self, store: Store, number: int) -> None:
        due = self._acknowledged
        self.stale += max(store.newest(1), default=0) < due

    def _work(self, operate: Callable[[Store, int], None], ops: List[Op]) -> None:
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
