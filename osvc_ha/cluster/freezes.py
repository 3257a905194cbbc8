"""Which freezes the agent has made by itself, and when they may be undone. Pure. docs/boot.md says why this is safe.

A starting agent waits for all its peers. At the end of that wait, the rejoin, it freezes its node if a peer is missing, or if a peer
was frozen in its absence. It does the same with instances. A flag file has no author, but it has a time, and so has the end of the rejoin.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import FrozenSet, NamedTuple, Optional, Tuple

from osvc_ha.cluster.types import Cluster

# The times of a node's own flags. The label keeps them over a reboot, after which the end of the rejoin is another.
LABEL = "osvc_ha_rejoin_freeze"
# The key of the node's own flag, beside the paths of services.
NODE = ""
# The time of each flag that osvc_ha makes: the year 2000.
HELD_AT = 946_684_800.0
# Seconds by which a flag may be older and younger than the end of the rejoin.
BEFORE = 0.5
AFTER = 1.0
# The event of agent 2.1 at which a node without a majority stops its failover services, and the seconds that this may take.
PEER_LOST = "forget_peer"
STOP_SECONDS = 60.0


class Flag(NamedTuple):
    """A freeze. at: when it was made. ordered: when a drain, or an order to the cluster or service, last reached it."""

    at: float
    ordered: float = 0.0

    @property
    def is_hold(self) -> bool:
        """Has osvc_ha made it?"""
        return self.at == HELD_AT

    @property
    def mark(self) -> str:
        """Its name in the label."""
        return f"{self.at:.2f}"


class Report(NamedTuple):
    """What one node's agent says of itself. state, since: of its monitor. sees: the nodes whose heartbeat it hears, and itself.

    sees is None for a peer of agent 2.1 that has not been asked: its heartbeats do not tell that.
    flags: by NODE or service. votes: of the arbitrators that are up, and of all. lines: service -> the log of its resources.
    down: service -> its resources that are down. warnings: service -> resource -> the lines of its log that are no facts.
    """

    state: str = ""
    since: float = 0.0
    sees: Optional[FrozenSet[str]] = frozenset()
    flags: Mapping[str, Flag] = {}
    votes: Tuple[int, int] = (0, 0)
    lines: Mapping[str, Tuple[Tuple[str, str], ...]] = {}
    down: Mapping[str, Tuple[str, ...]] = {}
    warnings: Mapping[str, Mapping[str, Sequence[str]]] = {}

    @property
    def joining(self) -> bool:
        """Has the agent just started? It may know no service yet, or only the states from before its node's reboot."""
        return self.state in ("init", "rejoin")


Reports = Mapping[str, Report]


def by_the_agent(cluster: Cluster, reports: Reports, node: str) -> FrozenSet[str]:
    """Return the flags of a node that its agent has made at a rejoin, and that no order has confirmed since."""
    report = reports.get(node, Report())
    marks = cluster.node(node).labels.get(LABEL, "").split("_")

    def is_own(flag: Flag) -> bool:
        just_made = report.state == "idle" and -BEFORE <= flag.at - report.since <= AFTER
        return (just_made or flag.mark in marks) and flag.ordered < flag.at - BEFORE

    return frozenset(key for key, flag in report.flags.items() if is_own(flag) and report.state != "draining")


def label_of(report: Report, own: FrozenSet[str]) -> str:
    """Return the label's value for these flags."""
    return "_".join(sorted(report.flags[key].mark for key in own))


def hindrance(cluster: Cluster, reports: Reports) -> str:
    """Return why this node may undo no freeze now; "" when a majority sees each other, and nobody else."""
    if not cluster.quorum_enabled:
        return "cluster.quorum is off, so a missing node may still run services"
    alive = cluster.alive()
    if not cluster.has_majority():
        return f"only {len(alive)} of {len(cluster.nodes)} nodes are up"
    if not _has_quorum(cluster, reports):
        return "too few arbitrators are up for a quorum"
    others = [node for node in alive if reports.get(node, Report()).sees not in (None, set(alive))]
    return f"{' and '.join(others)} may hear other nodes than {' and '.join(alive)}" if others else ""


def _has_quorum(cluster: Cluster, reports: Reports) -> bool:
    up, arbitrators = reports.get(cluster.local, Report()).votes
    return 2 * (len(cluster.alive()) + up) > len(cluster.nodes) + arbitrators


def is_outvoted(cluster: Cluster, reports: Reports) -> bool:
    """Does this node lack a quorum, while the missing nodes are enough for a thaw?"""
    return cluster.quorum_enabled and not _has_quorum(cluster, reports) and 2 * len(cluster.alive()) < len(cluster.nodes)


def list_movable(cluster: Cluster) -> Tuple[str, ...]:
    """Return the services that the agents could start both here and on a missing node, although only one of the two should run them."""
    named = {node for service in cluster.objects.values() for node in service.scope}
    return _list_contested(cluster, named - set(cluster.alive()))


def _list_contested(cluster: Cluster, peers: Collection[str]) -> Tuple[str, ...]:
    """Return the services that the agents could start here and on one of these peers, and that do not run on all their nodes."""
    return tuple(
        path
        for path, service in sorted(cluster.objects_here().items())
        if service.orchestrate not in ("", "no") and set(service.scope) & set(peers) and service.count_wanted() < len(service.scope)
    )


def find_peer_ahead(cluster: Cluster, reports: Reports) -> str:
    """Return the peer whose thaw, and the starts that follow it, have to come before this node's thaw; "" without one.

    Agent 2.1 tries a missing node before it sends a heartbeat to the next one, so a heartbeat can take longer than the ready period.
    Two nodes that thaw together then each take the other for frozen, and both start a failover service.
    """
    if cluster.agent != "2.1" or len(cluster.alive()) == len(cluster.nodes):
        return ""
    for peer in sorted(set(cluster.alive()) - {cluster.local}):
        contested = _list_contested(cluster, [peer])
        thaws_first = peer < cluster.local and bool(by_the_agent(cluster, reports, peer) & {NODE, *contested})
        instances = (cluster.object(path).instances.get(peer) for path in contested)
        if contested and (thaws_first or any(instance and instance.state == "ready" for instance in instances)):
            return peer
    return ""


def find_safe_wait(cluster: Cluster, timeout: float, grace: float) -> float:
    """Return the seconds of silence after which the missing nodes have begun to crash, or run nothing that this node would start.

    timeout: the heartbeat's. grace: node.maintenance_grace_period. A power cut can erase the record of how this node's last agent ended.
    So the wait always allows for a stop of the daemon, and on 2.1 for a shutdown.
    """
    if not list_movable(cluster):
        return timeout
    return timeout + max(grace, STOP_SECONDS if cluster.agent == "2.1" else 0.0)


def is_ordered(cluster: Cluster, reports: Reports, key: str) -> bool:
    """Has a person frozen this on all other living nodes? That looks like an order to all, which this node has missed."""
    scope = cluster.object(key).scope if key != NODE else cluster.nodes
    peers = [node for node in cluster.alive() if node != cluster.local and node in scope]
    return bool(peers) and all(
        key in reports.get(peer, Report()).flags and key not in by_the_agent(cluster, reports, peer) for peer in peers
    )
