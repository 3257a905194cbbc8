"""The age of the agent's statuses: when each node last evaluated its instances."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import datetime, timezone
from typing import Any, Dict, Tuple

from osvc_ha.agents.moments import moment
from osvc_ha.agents.monitors import at
from osvc_ha.cluster.reading import actor_path

# Service -> node -> seconds.
Ages = Dict[str, Dict[str, int]]


def ages_in(agent: str, document: Mapping[str, Any], now: float) -> Ages:
    """From either agent's status document. If a node's clock is ahead, its age is 0."""
    found: Ages = {}
    for path, node, told in _stamps(agent, document):
        looked = told if isinstance(told, float) else moment(str(told))
        if looked is not None:
            found.setdefault(path, {})[node] = max(0, round(now - looked))
    return found


def written(seconds: float) -> str:
    """A time for people, to the minute."""
    return datetime.fromtimestamp(seconds, timezone.utc).strftime("%Y-%m-%d %H:%M UTC")


def _stamps(agent: str, document: Mapping[str, Any]) -> Iterator[Tuple[str, str, Any]]:
    nodes = at(document, "monitor", "nodes") if agent == "2.1" else at(document, "cluster", "node")
    for node in nodes:
        told = at(nodes, node, "services", "status") if agent == "2.1" else at(nodes, node, "instance")
        for short in filter(actor_path, told):
            yield actor_path(short), node, at(told, short).get("updated") if agent == "2.1" else at(told, short, "status").get("updated_at")
