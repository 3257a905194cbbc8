"""Whose a freeze is, and what each node's agent says of itself. Pure. docs/boot.md has the rules.

A freeze is an empty file without an author. So osvc_ha gives its own, the holds, a time that no other has, and keeps the agents from
making any by themselves (agents/holds.py). Every other freeze is a person's.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from osvc_ha.cluster.types import HELD_AT, Cluster, Object

# The key of the node's own flag, beside the paths of services.
NODE = ""
# A node of the last release has this label while its agent's own freeze lasts.
REJOIN_LABEL = "osvc_ha_rejoin_freeze"


class Flag(NamedTuple):
    """A freeze. at: its file's time. drained_at: when a node was last told to drain."""

    at: float
    drained_at: float = 0.0

    @property
    def is_hold(self) -> bool:
        """Has osvc_ha made it?"""
        return self.at == HELD_AT


class Report(NamedTuple):
    """What one node's agent says of itself. state, since: of its monitor. sees: the nodes whose heartbeat it hears, and itself.

    sees is None for a peer of agent 2.1 that has not been asked: its heartbeats do not tell that.
    flags: by NODE or service. votes: of the arbitrators that are up, and of all. lines: service -> the log of its resources.
    down: service -> its resources that are down. warnings: service -> resource -> the lines of its log that are no facts.
    starts: service -> when it was last started there, 0 for never. Only agent 3 tells that.
    changes: service -> when the state of its monitor last changed.
    stops: service -> when its instance got the flag of ``Instance.stopped``.
    """

    state: str = ""
    since: float = 0.0
    sees: frozenset[str] | None = frozenset()
    flags: Mapping[str, Flag] = {}
    votes: tuple[int, int] = (0, 0)
    lines: Mapping[str, tuple[tuple[str, str], ...]] = {}
    down: Mapping[str, tuple[str, ...]] = {}
    warnings: Mapping[str, Mapping[str, Sequence[str]]] = {}
    starts: Mapping[str, float] = {}
    changes: Mapping[str, float] = {}
    stops: Mapping[str, float] = {}

    @property
    def joining(self) -> bool:
        """Has the agent just started? It may know no service yet, or only the states from before its node's reboot."""
        return self.state in ("init", "rejoin")


Reports = Mapping[str, Report]


def is_held(reports: Reports, node: str, key: str) -> bool:
    """Has osvc_ha frozen that node, or its instance of a service?"""
    flag = reports.get(node, Report()).flags.get(key)
    return flag is not None and flag.is_hold


def find_persons_freeze(cluster: Cluster, reports: Reports, node: str, key: str) -> float | None:
    """Return when a person has frozen that node or instance; None if none has."""
    flag = reports.get(node, Report()).flags.get(key)
    if flag is None or flag.is_hold or REJOIN_LABEL in cluster.node(node).labels:
        return None
    return flag.at


def has_missed_freeze(cluster: Cluster, reports: Reports, key: str, since: float) -> bool:
    """Has a person frozen this on all other living nodes since then? That was an order to all, which this node has missed."""
    scope = cluster.nodes if key == NODE else cluster.object(key).scope
    peers = [node for node in cluster.alive() if node != cluster.local and node in scope]
    times = [find_persons_freeze(cluster, reports, peer, key) for peer in peers]
    return bool(times) and all(time is not None and time > since for time in times)


def list_missed_freezes(cluster: Cluster, reports: Reports, since: float) -> tuple[str, ...]:
    """Return the services that this node has to freeze too, so that it does not start what a person has stopped in its absence."""
    return tuple(
        path
        for path, service in sorted(cluster.objects_here().items())
        if service.orchestrate == "ha"
        and cluster.local in service.instances
        and find_persons_freeze(cluster, reports, cluster.local, path) is None
        and has_missed_freeze(cluster, reports, path, since)
    )


def list_missed_stops(cluster: Cluster, reports: Reports, since: float) -> tuple[str, ...]:
    """Return the services that a person has stopped on all other living nodes since then, with an agent whose stop freezes nothing."""

    def is_missed(service: Object) -> bool:
        own = service.instances.get(cluster.local)
        if service.orchestrate != "ha" or own is None or own.stopped:
            return False
        peers = [node for node in cluster.alive() if node != cluster.local and node in service.scope]
        return bool(peers) and all(_has_person_stopped(reports, peer, service.path, since) for peer in peers)

    return tuple(path for path, service in sorted(cluster.objects_here().items()) if is_missed(service))


def _has_person_stopped(reports: Reports, node: str, path: str, since: float) -> bool:
    stopped_at = reports.get(node, Report()).stops.get(path)
    return stopped_at is not None and stopped_at > since and not is_held(reports, node, path)


def is_drained(reports: Reports, node: str, since: float) -> bool:
    """Has a person drained the node since then? A drain finds the hold, and makes no flag of its own."""
    report = reports.get(node, Report())
    flag = report.flags.get(NODE)
    return report.state in ("draining", "drained") or (flag is not None and flag.drained_at > since)


def has_run_since(service: Object, cluster: Cluster, reports: Reports, moment: float) -> bool:
    """Has a service been running on another node, unfrozen and at rest, since before that moment?"""
    others = cluster.other_instances(service.path)
    runners = [other.node for other in others if other.up and not other.frozen and other.state == "idle"]
    changes = (reports.get(node, Report()).changes.get(service.path, moment) for node in runners)
    return any(change < moment for change in changes)


def find_peer_ahead(cluster: Cluster, reports: Reports) -> str | None:
    """Return the peer whose release, and the starts that follow it, have to come before this node's.

    Agent 2.1 tries a missing node before it sends a heartbeat to the next one, so a heartbeat can take longer than the ready period.
    Two nodes that are released together then each take the other for frozen, and both start a failover service.
    """
    if cluster.agent != "2.1" or len(cluster.alive()) == len(cluster.nodes):
        return None
    unplaced = [service for service in cluster.objects_here().values() if service.topology != "flex" and not service.placed()]
    for peer in sorted(set(cluster.alive()) - {cluster.local}):
        states = [service.instances[peer].state for service in unplaced if peer in service.instances and service.orchestrate == "ha"]
        goes_first = peer < cluster.local and is_held(reports, peer, NODE)
        if "ready" in states or (states and goes_first):
            return peer
    return None
