"""What the node process gives to a job, and what it asks of a system.

A system with jobs has a file ``node.py``, with these parts. One that has only tasks needs only the last.

    run_job(job: Job, hosting: Hosting) -> None         does one job, until hosting.ended is set
    TASKS: name -> function of a Hosting                each works for all services of the node, until hosting.ended is set
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host

if TYPE_CHECKING:
    from osvc_ha.agents.sources.engine_events import EngineEvents

PART = "node"
Wake = Callable[[], None]
Inputs = Callable[[Cluster], object]


class Feed(Protocol):
    """The cluster as all jobs of a node see it. Any thread may use it. A reading raises an HaError when it fails."""

    engine: EngineEvents
    last_settled: Cluster | None
    """The last reading of a daemon that knew the cluster."""

    def read(self) -> Cluster:
        """Return a reading that has begun after this call."""

    def read_recent(self) -> Cluster:
        """Return a reading that has begun after the last known change."""

    def read_settled(self) -> Cluster:
        """Return a recent reading, unless the daemon is still learning the cluster."""

    def read_with_status(self) -> tuple[Cluster, Mapping[str, Any]]:
        """Return what ``read_settled`` does, and the agent's document that it was made of."""

    def make_own_reader(self, host: Host) -> Callable[[], Cluster]:
        """Return a reader that does not wait behind other threads."""

    def evaluated(self, path: str, section: str) -> Mapping[str, str]:
        """Return the keywords of a service's section for this node."""

    def waking(self, wake: Wake, inputs: Inputs | None = None) -> AbstractContextManager[None]:
        """Call ``wake`` whenever the cluster changes; or only when this function of it does."""

    def look_closely(self) -> None:
        """Expect a change that the agent may not report yet."""


class Ended(threading.Event):
    """Is set when a job has to end."""

    def __init__(self) -> None:
        super().__init__()
        self._wakes: list[Wake] = []

    def then(self, wake: Wake) -> None:
        """Call ``wake`` at the end, or now if that has come."""
        self._wakes.append(wake)
        if self.is_set():
            wake()

    def set(self) -> None:
        """End the job."""
        super().set()
        for wake in tuple(self._wakes):
            wake()


class Hosting(NamedTuple):
    """Holds what a job works with. take_turn: keeps the starts and stops of a service waiting, for as long as its context lasts."""

    feed: Feed
    host: Host
    ended: Ended
    take_turn: Callable[[str], AbstractContextManager[object]]
