"""Reads the cluster for FOLLOW, which must not act on the half-filled status of a daemon that has just started.

Both daemons answer before they have read their configs and heard their peers. Such a status looks as if services were deleted and nodes
were dead, and following it would close listeners and cut sessions at each `om daemon restart`. Drivers read it all the same: the daemon
runs them while it starts.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Optional

from osvc_ha.agents.feed import Feed
from osvc_ha.agents.moments import moment
from osvc_ha.cluster.reading import some
from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.errors import ObserveError

# Seconds from the daemon's start. Until LEAST, a service that only this node has may be missing without any sign.
# MOST is longer than both agents' default heartbeat time-out, so a node that is still silent then is dead.
LEAST, MOST = 3.0, 20.0


class SettledFeed(Feed):
    """A Feed that does not return a cluster which the daemon is still learning."""

    def read(self) -> Cluster:
        """As for any Feed. ObserveError also while the daemon starts."""
        # The status may be as old as the question: on a busy node the answer takes many seconds.
        asked = self._host.now()
        cluster = super().read()
        started = _started(self.status, cluster)
        # A start in the future means that the clock was set back.
        age = MOST if started is None or started > self._host.now() else asked - started
        if age < LEAST or (age < MOST and _has_gaps(cluster)):
            raise ObserveError(f"OpenSVC's daemon has just started and may not know all nodes and services; that takes {MOST:g} s at most")
        return cluster


def _started(status: Mapping[str, Any], cluster: Cluster) -> Optional[float]:
    """When this node's daemon started, in seconds since the epoch."""
    if cluster.agent == "2.1":
        created = status["monitor"].get("created")
        return created if isinstance(created, (int, float)) else None
    own = status["cluster"]["node"][cluster.local]
    return moment(str(some(own, "agent 3 status: ", "daemon").get("started_at")))


def _has_gaps(cluster: Cluster) -> bool:
    if len(cluster.alive()) < len(cluster.nodes) or not cluster.objects:
        return True
    return any(not one.config or cluster.untold(path) for path, one in cluster.objects.items())
