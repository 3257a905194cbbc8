"""What runs beside the follower's loop: threads that act within milliseconds of an event, where the loop would be too late."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Optional, Protocol, Tuple

from osvc_ha.cluster.types import Cluster
from osvc_ha.follower.fast_path import FastPaths
from osvc_ha.follower.firewall import Firewall
from osvc_ha.follower.loop import Followed
from osvc_ha.follower.old_workers import OldWorkers
from osvc_ha.follower.probes import Surveyor
from osvc_ha.follower.unfollowed import Unfollowed
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError


class Companion(Protocol):
    """Some threads, with what they need to know from the follower's checks."""

    def follow(self, cluster: Cluster, followed: Sequence[Followed]) -> None:
        """Take over the new state. This is called after each check of the follower, which logs an HaError."""

    def look(self) -> None:
        """Make the threads check now. Any thread may call it."""

    def stop(self) -> None:
        """End the threads."""


class Companions:
    """All companions of one follower, as one. wake: makes the follower check.

    alone: the follower is a process of its own. Otherwise the node process probes the nodes and watches other servers, once for all.
    """

    def __init__(self, host: Host, wake: Callable[[], None] = lambda: None, alone: bool = True) -> None:
        of_node: Tuple[Companion, ...] = (Surveyor(wake), Unfollowed(host)) if alone else ()
        self._all: Tuple[Companion, ...] = (*of_node, Grants(host), OldWorkers(host), Masters(host), Firewall(host))

    def follow(self, cluster: Cluster, followed: Sequence[Followed]) -> None:
        """Every companion follows, and the first HaError is raised afterwards."""
        failure: Optional[HaError] = None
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
        """Every companion ends."""
        for companion in self._all:
            companion.stop()


class Grants:
    """Tells the followed HAProxy at once which Redis server may take writes. Restarts when its sockets or credentials move."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._where: Tuple[str, Path] = ("", Path())
        self._paths: Optional[FastPaths] = None

    def follow(self, cluster: Cluster, followed: Sequence[Followed]) -> None:
        """Run one fast path for each group of this cluster. ObserveError when a group's credentials cannot be read."""
        config = next((resource.config for resource in followed if resource.system.name == "haproxy"), None)
        where = (str(config.runtime_socket), config.credentials_dir) if config is not None else ("", Path())
        if where != self._where:
            self.stop()
            self._paths = FastPaths(where[0], where[1], self._host) if where[0] else None
            self._where = where
        if self._paths is not None:
            self._paths.follow(cluster)

    def look(self) -> None:
        """Make all fast paths check now."""
        paths = self._paths
        if paths is not None:
            paths.look()

    def stop(self) -> None:
        """Stop all fast paths."""
        if self._paths is not None:
            self._paths.stop()
        self._paths = None


class Masters:
    """Holds the writes of followed Redis masters that are being replaced, or cut off. Where none is followed, nothing is loaded for it."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._parts: Tuple[Companion, ...] = ()

    def follow(self, cluster: Cluster, followed: Sequence[Followed]) -> None:
        """Run the threads of each redis resource. HaError when the addresses of one cannot be told."""
        if not self._parts and any(resource.system.name == "redis" for resource in followed):
            from osvc_ha.follower.cut_off import CutOffMasters
            from osvc_ha.follower.old_master import OldMasters

            self._parts = OldMasters(self._host), CutOffMasters(self._host)
        for part in self._parts:
            part.follow(cluster, followed)

    def look(self) -> None:
        """Make all threads check now."""
        for part in self._parts:
            part.look()

    def stop(self) -> None:
        """Stop all threads."""
        for part in self._parts:
            part.stop()
