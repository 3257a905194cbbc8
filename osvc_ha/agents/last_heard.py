"""When the agents last heard the heartbeat of a node that is gone. Until then that node may have taken writes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from osvc_ha.agents.moments import moment
from osvc_ha.cluster.reading import choose_name, some
from osvc_ha.cluster.types import Cluster

WHERE = "the agent's status"
# The node that has listened, and the time by its clock. An agent that has started later has no time.
Heard = tuple[str, float | None]


def add_last_heard(cluster: Cluster, status: Mapping[str, Any]) -> Cluster:
    """Return the cluster with ``Node.last_heard`` for each node that is not alive. status: the agent's document."""
    gone = [node for node in cluster.nodes.values() if not node.alive]
    if not gone:
        return cluster
    read_times = _read_times_of_v2 if cluster.agent == "2.1" else _read_times_of_v3
    nodes = dict(cluster.nodes)
    for node in gone:
        last_heard: dict[str, float] = {}
        for listener, time in read_times(cluster, status, node.name):
            if time:
                last_heard[listener] = max(time, last_heard.get(listener, time))
        nodes[node.name] = replace(node, last_heard=last_heard)
    return replace(cluster, nodes=nodes)


def _read_times_of_v2(cluster: Cluster, status: Mapping[str, Any], gone: str) -> Iterator[Heard]:
    """Yield the time of each receiver of heartbeats. Agent 2.1 tells only of its own."""
    for name, thread in status.items():
        if name.startswith("hb#") and name.endswith(".rx") and isinstance(thread, Mapping):
            last = _descend(thread, "peers", gone).get("last")
            if isinstance(last, (int, float)):
                yield cluster.local, last


def _read_times_of_v3(cluster: Cluster, status: Mapping[str, Any], gone: str) -> Iterator[Heard]:
    """Yield the time of each receiver of heartbeats on each living node."""
    for listener in cluster.alive():
        heartbeat = _descend(status, "cluster", "node", listener, "daemon", "heartbeat")
        for stream in heartbeat.get("streams") or ():
            if str(stream.get("id")).endswith(".rx"):
                last = _descend(stream, choose_name(stream, "peers"), gone).get("last_beating_at")
                yield listener, moment(str(last))


def _descend(document: Mapping[str, Any], *keys: str) -> Mapping[str, Any]:
    for key in keys:
        document = some(document, WHERE, key)
    return document
