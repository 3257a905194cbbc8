"""What runs beside the follower's loop: threads that act within milliseconds of an event, where the loop would be too late."""

from __future__ import annotations

from collections.abc import Sequence

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.types import Companion, Followed


class Companions:
    """All companions of one follower's systems, as one."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._all: tuple[Companion, ...] = ()
        # The systems whose own companions are among them.
        self._systems: set[str] = set()

    def follow(self, cluster: Cluster, followed: Sequence[Followed]) -> None:
        """Let every companion follow. The first HaError is raised afterwards."""
        for system in (resource.system for resource in followed):
            if system.name not in self._systems and system.failover.companions:
                self._all = (*self._all, *system.failover.companions(self._host))
            self._systems.add(system.name)
        failure: HaError | None = None
        for companion in self._all:
            try:
                companion.follow(cluster, followed)
            except HaError as error:
                failure = failure or error
        if failure is not None:
            raise failure

    def look(self) -> None:
        """Let every companion check now."""
        for companion in self._all:
            companion.look()

    def stop(self) -> None:
        """End every companion."""
        for companion in self._all:
            companion.stop()
