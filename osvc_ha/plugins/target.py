"""The service that a command works on, and the way to osvc-ha on its nodes."""

from __future__ import annotations

import shlex
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from osvc_ha.agents.siblings import list_resources
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.stores import reached_at
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.peers import Peer
from osvc_ha.planner.errors import ConfigError, HaError, UnsafePlan
from osvc_ha.planner.reconcile import judge
from osvc_ha.planner.types import Status, System, Verb

Endpoint = tuple[str, int]
Resource = tuple[System[Any, Any, Any], Any]
STEP_SECONDS = 120.0
OM_SECONDS = 660.0


class Origin(NamedTuple):
    """Holds the options by which a command reads the cluster and its keywords from files. They describe the node where they were typed."""

    settings: Path | None = None
    snapshot: Path | None = None
    node: str = ""


class Route(NamedTuple):
    """Says how a Target was found. local: this node. part: of the systems that count. via: the option --via."""

    local: str
    part: str
    via: str = ""
    origin: Origin = Origin()


class Whereabouts(NamedTuple):
    """Lets a node that is asked find the same service. node: the one that is meant. origin: only for the node that asks."""

    path: str
    part: str
    node: str
    origin: Origin | None


@dataclass(frozen=True)
class Target:
    """Holds the service that a command works on.

    system, config: of its database; None for another service. read: the cluster now. recorded: that is a snapshot.
    resource: a system's name, and maybe a service -> that of this node.
    """

    path: str
    system: System[Any, Any, Any] | None
    config: Any
    read: Callable[[], Cluster]
    recorded: bool
    route: Route
    resource: Callable[..., Resource]
    host: Host

    def reach(self, node: str, seconds: float = STEP_SECONDS) -> Peer:
        """Return a node that can be asked. With --via, that is also the way to this node."""
        if node != self.route.local or self.route.via:
            return Peer(node, False, self.host, seconds, self.route.via)
        # A dialogue's process runs the same code as this one, installed or not.
        return Peer(node, True, self.host, seconds, shlex.join((sys.executable, "-m", "osvc_ha.cli")))

    def locate(self, node: str) -> Whereabouts:
        """Return the argument from which a function on that node gets its own Target, by ``open_target``."""
        origin = self.route.origin if self.reach(node).is_local else None
        return Whereabouts(self.path, self.route.part, node, origin)

    def living(self) -> list[str]:
        """List the service's nodes that are alive, this node first."""
        cluster = self.read()
        return sorted(
            (node for node in cluster.object(self.path).scope if cluster.node(node).alive), key=lambda node: node != cluster.local
        )

    def leader(self) -> str:
        """Return its node. UnsafePlan when one more fault might be too many."""
        leader, lacks = self.state()
        if lacks:
            raise UnsafePlan(f"{self.path} is degraded: {lacks}; fix that first")
        return leader

    def state(self) -> tuple[str, str]:
        """Return the leader's node, else the first that runs the service; and why it might not survive a fault now, "" when it would."""
        try:
            cluster = self.read()
            if not (self.system and self.system.failover.neighbours):
                return next(iter(cluster.object(self.path).placed()), ""), next(self._instances(cluster, False), "")
            actual = self.system.observe(self.config, cluster, self.host)
        except HaError as error:
            return "", str(error)
        lacks = next(self._instances(cluster, True), "") or next(self._members(cluster, actual), "")
        return self.system.failover.neighbours.head(self.config, cluster, actual), lacks

    def _instances(self, cluster: Cluster, group: bool) -> Iterator[str]:
        service = cluster.object(self.path)
        # etcd has a quorum too, and a node without its ingress serves no client.
        everywhere = group or (service.topology == "flex" and list_resources(service.config))
        yield from (f"{name} is down" for name, node in cluster.nodes.items() if not node.alive)
        for node in service.scope:
            instance = service.instances.get(node)
            if (
                instance is None
                or instance.state != "idle"
                or instance.avail not in (("up",) if everywhere else ("up", "down", "stdby up"))
            ):
                yield f"the instance on {node} is {f'{instance.avail}, {instance.state}' if instance else 'missing'}"
            elif cluster.node(node).held:
                yield f"the guard still holds {node}, so OpenSVC would restart nothing"
            elif instance.frozen or cluster.node(node).frozen:
                yield f"the instance on {node} is frozen, so OpenSVC would restart nothing"
            elif service.topology != "flex" and instance.overall == "warn":
                yield f"the instance on {node} has a warning"
        if len(service.scope) < 2 or len(service.placed()) < (2 if service.topology == "flex" else 1):
            yield f"it runs on {len(service.placed())} of {len(service.scope)} nodes"

    def _members(self, cluster: Cluster, actual: Any) -> Iterator[str]:
        assert self.system and self.system.reporting.measures
        numbers = {
            measure.name: measure.value
            for measure in self.system.reporting.measures(actual, self.system.desired(self.config, cluster, Verb.FOLLOW))
        }
        if numbers["members_healthy"] < numbers["members_expected"]:
            yield f"only {numbers['members_healthy']} of its members can serve"
        if not numbers["quorum"] or not numbers["has_leader"]:
            yield "it has no leader, or could not elect another"
        health = judge(self.system, self.config, cluster, actual)
        if health.status is not Status.UP:
            yield "; ".join(health.lines) or health.status.value

    def listener(self, node: str) -> Endpoint:
        """Return the listener for writers, on that node."""
        cluster = self.read()
        group = self.system and self.system.failover.neighbours
        for listener in discover(cluster).listeners:
            if listener.path == self.path and (listener.check.single_writer or not group) and not listener.check.replicas:
                return reached_at(listener, cluster, node)
        raise ConfigError(f"{self.path}: has no listener for writers; add one (docs/labels.md)")
