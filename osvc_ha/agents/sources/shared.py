"""One source for several threads that wait for the cluster. Each reading costs the agent CPU that the awaited work needs."""

from __future__ import annotations

import math
import threading

from osvc_ha.agents.sources.cluster import Source
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host

# Between two readings the agent gets this many times as long as the last one took, up to LONGEST_REST seconds.
REST = 3.0
LONGEST_REST = 1.0
# A quicker reading is no load.
NOTICEABLE_SECONDS = 0.02


class SharedSource:
    """Answers all questions that come during a pause with one reading."""

    def __init__(self, source: Source, host: Host) -> None:
        self.source = source
        self._host = host
        self._lock = threading.Lock()
        self._last: Cluster | None = None
        self._began = -math.inf
        self._rested_at = -math.inf

    def read(self) -> Cluster:
        """Return a reading that has begun after this call. HaError when the cluster cannot be read."""
        asked = self._host.monotonic()
        with self._lock:
            if self._last is None or self._began <= asked:
                self._host.sleep(max(0.0, self._rested_at - self._host.monotonic()))
                self._last = None
                self._began = self._host.monotonic()
                self._last = self.source.read()
                took = self._host.monotonic() - self._began
                rest = min(LONGEST_REST, REST * took) if took > NOTICEABLE_SECONDS else 0.0
                self._rested_at = self._host.monotonic() + rest
            return self._last
