"""What the guard's two threads share."""

from __future__ import annotations

import threading

from osvc_ha.agents.sources.engine_events import EngineEvents
from osvc_ha.cluster.majority import Backing, Terms
from osvc_ha.host import Host
from osvc_ha.node.guard.pauses import Pauses
from osvc_ha.node.guard.record import Record, load_record, store_record
from osvc_ha.node.guard.stops import Stops


class State:
    """Holds the last judgement. turn: whoever pauses, resumes, holds or releases has it, so that the judgement stays true meanwhile."""

    def __init__(self, engine: EngineEvents, host: Host) -> None:
        self.turn = threading.Lock()
        self.backing = Backing()
        self.terms: Terms | None = None
        self.record = load_record(host)
        self.pauses = Pauses(engine, host)
        self.stops = Stops(self.pauses, host)
        self.mending_due = threading.Event()
        self._host = host

    @property
    def is_excused(self) -> bool:
        """Has a person told this node to go on without a majority?"""
        return self.record is not None and self.record.is_excused

    def set_excused(self, is_excused: bool) -> None:
        """Note that, or its end."""
        if self.record:
            self.keep_record(self.record._replace(is_excused=is_excused))

    def keep_record(self, record: Record) -> None:
        """Take a newer record."""
        if record != self.record:
            self.record = record
            store_record(record, self._host)

    def wake_mending(self) -> None:
        """Have the other thread look now."""
        self.mending_due.set()
