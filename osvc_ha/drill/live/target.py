"""The service that a drill or a timeline is about, and the way to osvc-ha on its nodes."""

from __future__ import annotations

import importlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from typing import Any, List, Tuple

from osvc_ha.cluster.addresses import address_of
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.listening import binds_of
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError
from osvc_ha.planner.reconcile import judge
from osvc_ha.planner.types import Status, System, Verb
from osvc_ha.planner.values import joined

from .parts import LONG, Drill, Store

Door = Tuple[str, int]


@dataclass(frozen=True)
class Target:
    """read: the cluster now. command: (node, words) -> the command line that runs osvc-ha with these words there."""

    path: str
    system: System[Any, Any, Any]
    config: Any
    read: Callable[[], Cluster]
    command: Callable[[str, Sequence[str]], List[str]]
    host: Host

    @property
    def drill(self) -> Drill:
        """The system's part."""
        found: Drill = importlib.import_module(f"osvc_ha.systems.{self.system.name}.drill").DRILL
        return found

    def state(self) -> Tuple[str, str]:
        """The leader's node, and why the service might not survive a fault now; "" when it would."""
        try:
            cluster = self.read()
            actual = self.system.observe(self.config, cluster, self.host)
        except HaError as error:
            return "", str(error)
        assert self.system.neighbours
        return self.system.neighbours.head(self.config, cluster, actual), next(self._lacks(cluster, actual), "")

    def _lacks(self, cluster: Cluster, actual: Any) -> Iterator[str]:
        service = cluster.object(self.path)
        yield from (f"{name} is down" for name, node in cluster.nodes.items() if not node.alive)
        for node in service.scope:
            one = service.instances.get(node)
            if one is None or one.avail != "up" or one.state != "idle":
                yield f"the instance on {node} is {f'{one.avail}, {one.state}' if one else 'missing'}"
            elif one.frozen or cluster.node(node).frozen:
                yield f"the instance on {node} is frozen, so OpenSVC would restart nothing"
        assert self.system.measures
        numbers = {one.name: one.value for one in self.system.measures(actual, self.system.desired(self.config, cluster, Verb.FOLLOW))}
        if numbers["members_healthy"] < max(2, len(service.scope)):
            yield f"only {numbers['members_healthy']} of its members can serve"
        if not numbers["quorum"] or not numbers["has_leader"]:
            yield "it has no leader, or could not elect another"
        health = judge(self.system, self.config, cluster, actual)
        if health.status is not Status.UP:
            yield "; ".join(health.lines) or health.status.value

    def door(self, node: str) -> Door:
        """The listener for writers, on that node."""
        cluster = self.read()
        for one in discover(cluster).listeners:
            if one.path == self.path and one.check.single_writer and not one.check.replicas:
                there = cluster.node(node)
                return binds_of(one, there, cluster.resolved)[0] if one.bind else address_of(there, cluster.resolved), one.port
        raise ConfigError(f"{self.path}: has no listener for writers; add one (docs/labels.md)")

    @contextmanager
    def opened(self, door: Door, seconds: float = LONG) -> Iterator[Store]:
        """A client. HaError for whatever fails in the context."""
        try:
            with closing(self.drill.store(self.config, *door, seconds, self.host)) as store:
                yield store
        except self.drill.errors as error:
            raise ApplyError(f"{joined(*door)}: {error}") from error

    def tidy(self, door: Door) -> bool:
        """Remove what a drill has written. False when the service does not take that now."""
        try:
            with self.opened(door) as store:
                store.drop()
        except HaError:
            return False
        return True
