"""The one feed of a node: from the agent and the container engine to all jobs and calls."""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from osvc_ha.agents.feed import JUST_STARTED, SettledFeed
from osvc_ha.agents.follow import follow_agent
from osvc_ha.agents.jobs.hosting import Inputs, Wake
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.agents.sources.containers import Engines
from osvc_ha.agents.sources.engine_events import EngineEvents
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.wakeups import follow_file
from osvc_ha.planner.errors import HaError, ObserveError

# While the agent is followed, a change outdates a reading long before this. Addresses and Podman's containers have no events.
RECENT_SECONDS = 30.0
# For a reading of a daemon that has just started, which has no event when it has settled.
UNSETTLED_SECONDS = 0.5
# Sixty containers that start cause a few listings.
ENGINE_PAUSE = 1.0
SNAPSHOT_POLL = 0.1
LOADED_POLL = 0.2


class Reading(NamedTuple):
    """Holds one reading, or why it has failed. began, ended: by time.monotonic. status: the agent's document."""

    began: float
    ended: float
    cluster: Cluster | None = None
    is_settled: bool = False
    error: HaError | None = None
    status: Mapping[str, Any] = {}


@dataclass(eq=False)
class Subscriber:
    """Holds one job's wish to be woken. seen: its inputs at the last change."""

    wake: Wake
    inputs: Inputs
    seen: object = None


class NodeFeed:
    """Reads the cluster for all threads, so that questions which come together cost one reading. See ``hosting.Feed``.

    node: whose view of the snapshot is taken. poll: seconds between two checks of the snapshot's file.
    """

    def __init__(self, snapshot: Path | None, host: Host, node: str = "", poll: float = SNAPSHOT_POLL) -> None:
        self.engine = EngineEvents(host, lambda: self._engine_changed.set())
        self.last_settled: Cluster | None = None
        self._snapshot = snapshot
        self._poll = poll
        self._host = host
        self._source = Source(snapshot, node, host, engines=Engines(host, recall=self.engine.recall))
        self._reading = Reading(-math.inf, -math.inf)
        self._lock = threading.Lock()
        self._changed_at = 0.0
        self._changed = threading.Event()
        self._engine_changed = threading.Event()
        self._subscribers: list[Subscriber] = []
        self._ring: Wake = lambda: None

    @contextmanager
    def following(self) -> Iterator[None]:
        """Follow the agent and the engine for as long as the context lasts."""
        with ExitStack() as stack:
            if self._snapshot is None:
                agent = follow_agent(self._host, self._note_change, self._source.shared_status, self._outdate_reading)
                self._ring = stack.enter_context(agent)
            stack.enter_context(follow_file(self._snapshot, self._note_change, self._poll))
            stack.enter_context(self.engine.following())
            threading.Thread(target=self._follow_containers, name="containers", daemon=True).start()
            threading.Thread(target=self._wake_subscribers, name="changes", daemon=True).start()
            yield

    def read(self) -> Cluster:
        """Return a reading that has begun after this call."""
        return _unpack(self._read_since(time.monotonic()))

    def read_recent(self) -> Cluster:
        """Return a reading that has begun after the last known change."""
        return _unpack(self._read_recent())

    def make_own_reader(self, host: Host) -> Callable[[], Cluster]:
        """Return a reader that does not wait behind other threads, whose reading may wait for the container engine."""
        return self.read if self._snapshot else SettledFeed(host).read

    def read_loaded(self, path: str, seconds: float, host: Host) -> Cluster:
        """Return a new reading, and wait for one that has a service's changed file. A busy daemon loads that seconds later."""

        def has_loaded() -> bool:
            self.read()
            return self._source.has_loaded(path)

        host.wait(has_loaded, seconds, LOADED_POLL)
        return self.read_recent()

    def read_settled(self) -> Cluster:
        """Return a recent reading, unless the daemon is still learning the cluster."""
        return self.read_with_status()[0]

    def read_with_status(self) -> tuple[Cluster, Mapping[str, Any]]:
        """Return what ``read_settled`` does, and the agent's document that it was made of."""
        reading = self._read_recent()
        if reading.cluster and not reading.is_settled:
            raise ObserveError(JUST_STARTED)
        return _unpack(reading), reading.status

    def read_even_unsettled(self, anew: bool) -> tuple[Cluster, Mapping[str, Any]]:
        """Return a reading and the agent's document. anew: the reading begins after this call."""
        reading = self._read_since(time.monotonic()) if anew else self._read_recent()
        return _unpack(reading), reading.status

    def evaluated(self, path: str, section: str) -> Mapping[str, str]:
        """Return the keywords of a service's section for this node."""
        return self._source.evaluated(path, section)

    @contextmanager
    def waking(self, wake: Wake, inputs: Inputs | None = None) -> Iterator[None]:
        """Call ``wake`` whenever the cluster changes; or only when this function of it does."""
        subscriber = Subscriber(wake, inputs or (lambda cluster: cluster))
        self._subscribers.append(subscriber)
        try:
            yield
        finally:
            self._subscribers.remove(subscriber)

    def look_closely(self) -> None:
        """Expect a change that the agent may not report yet."""
        self._outdate_reading()
        self._ring()

    def wake_all(self) -> None:
        """Wake every job, whatever its inputs are."""
        self.look_closely()
        for subscriber in tuple(self._subscribers):
            subscriber.wake()

    def _outdate_reading(self) -> None:
        self._changed_at = time.monotonic()

    def _note_change(self) -> None:
        self._outdate_reading()
        self._changed.set()

    def _read_recent(self) -> Reading:
        oldest = RECENT_SECONDS if self._reading.is_settled else UNSETTLED_SECONDS
        return self._read_since(max(self._changed_at, time.monotonic() - oldest))

    def _read_since(self, moment: float) -> Reading:
        asked = time.monotonic()
        with self._lock:
            last = self._reading
            # Those who have waited for a reading that failed share its error, or their time-outs would add up.
            if last.ended >= asked if last.error else last.began >= moment:
                return last
            began = time.monotonic()
            try:
                cluster = self._source.read()
                self._reading = Reading(began, time.monotonic(), cluster, self._source.is_settled(cluster), status=self._source.status)
                self.last_settled = cluster if self._reading.is_settled else self.last_settled
            except HaError as error:
                self._reading = Reading(began, time.monotonic(), error=error)
            return self._reading

    def _follow_containers(self) -> None:
        while self._engine_changed.wait():
            self._engine_changed.clear()
            with self._lock, suppress(HaError):
                if self._reading.cluster and self._snapshot is None:
                    self._reading = self._reading._replace(cluster=self._source.add_containers(self._reading.cluster))
            self._changed.set()
            time.sleep(ENGINE_PAUSE)

    def _wake_subscribers(self) -> None:
        while self._changed.wait():
            self._changed.clear()
            cluster = self._read_recent().cluster
            for subscriber in tuple(self._subscribers):
                inputs = cluster and subscriber.inputs(cluster)
                if cluster is None or inputs != subscriber.seen:
                    subscriber.seen = inputs
                    subscriber.wake()


def _unpack(reading: Reading) -> Cluster:
    if reading.cluster is None:
        assert reading.error is not None
        # A new error, because several threads raise it.
        raise type(reading.error)(*reading.error.args) from reading.error.__cause__
    return reading.cluster
