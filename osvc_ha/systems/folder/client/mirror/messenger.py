"""Keeps one other node told of a mirror's Pairing, in a thread of its own. So a node that hangs delays no other one."""

from __future__ import annotations

import threading
import time
from collections.abc import Mapping
from typing import Any, NamedTuple

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.systems.folder.client.line import Lines
from osvc_ha.systems.folder.client.report import Report
from osvc_ha.systems.folder.config import Config
from osvc_ha.systems.folder.plan.mirror import explain_unfit
from osvc_ha.systems.folder.state import Pairing, Record

# An order is repeated, because the node may have booted, or may be short of room.
CALM_SECONDS = 10.0
URGENT_SECONDS = 1.0


class Order(NamedTuple):
    """Holds what a node is told. size, port: of the active node.

    is_calm: both copies are current. A change of that has the partner put its new copy on its disk at once.
    """

    pairing: Pairing
    size: int
    port: int
    is_calm: bool


class Messenger:
    """Talks to one node. answer: its last record; None while it is silent. noted: the Pairing that it has recorded.

    obeyed: the last Order that it has carried out. taken: the bytes that it would need as a partner. is_ahead: it knows a later term.
    """

    def __init__(self, node: str, config: Config, ends: Mapping[str, str], lines: Lines, host: Host) -> None:
        """ends: the addresses ``own`` of that node, and ``peer`` of this one."""
        self.node = node
        self.answer: Record | None = None
        self.noted = Pairing()
        self.is_ahead = False
        self.obeyed: Order | None = None
        self.taken = 0
        self.answering_since = 0.0
        self._config = config
        self._ends = ends
        self._lines = lines
        self._report = Report(config, node, host)
        self._order: Order | None = None
        self._woken = threading.Event()

    def give_order(self, order: Order) -> None:
        """Have this told, if it is new."""
        if order != self._order:
            self._order = order
            self._woken.set()

    def run(self, over: threading.Event, answered: threading.Event) -> None:
        """Tell the node until ``over`` is set. answered: is set after each answer."""
        pause = None
        while True:
            self._woken.wait(pause)
            self._woken.clear()
            order = self._order
            if over.is_set() or order is None:
                return
            try:
                self._tell(order, answered)
                trouble = self._explain_trouble(order.pairing)
                if not over.is_set():
                    self._report.note_copy(time.monotonic(), 0.0, trouble)
                pause = CALM_SECONDS if order.is_calm else URGENT_SECONDS
            except (HaError, OSError) as error:
                self.obeyed = None
                pause = CALM_SECONDS if order.is_calm else URGENT_SECONDS
                if not over.is_set():
                    self._report.note_failure(error)
            answered.set()

    def wake(self) -> None:
        """Make ``run`` check ``over``."""
        self._woken.set()

    def _tell(self, order: Order, answered: threading.Event) -> None:
        """The Pairing goes first and alone: writes may be waiting for it, and the rest may take seconds or fail."""
        pairing = order.pairing
        if self.noted != pairing or self.obeyed is None:
            try:
                self._ask("note", pairing=pairing)
            except HaError:
                self.answer = None
                raise
            answered.set()
        if self.node in pairing.pair and "own" not in self._ends:
            raise ApplyError("its address is not known; run `osvc-ha doctor --fix` there")
        self._ask("follow", pairing=pairing, size=order.size, port=order.port, **{"own": "", **self._ends})
        self.obeyed = order

    def _ask(self, word: str, **arguments: Any) -> None:
        answer = self._lines.open_line(self.node, self._config).ask_about(self._config, word, node=self.node, **arguments)
        if self.answer is None:
            self.answering_since = time.monotonic()
        self.answer = self._report.theirs = answer
        term = arguments["pairing"].term
        self.is_ahead = answer.promised > term
        if self.is_ahead:
            raise ApplyError(f"{answer.promised.writer} has become active after {term.writer}; stop {self._config.path} on {term.writer}")
        self.noted = answer.pairing

    def _explain_trouble(self, pairing: Pairing) -> str:
        """Only a folder with one copy needs to say why this node does not have the second."""
        if self.answer is None or len(pairing.holders) > 1 or self.node in pairing.holders:
            return ""
        half = self.answer.half
        if self.node not in pairing.pair:
            return explain_unfit(half, self.taken)
        return "" if half.device.is_connected else f"DRBD is not connected to its port {half.port}"
