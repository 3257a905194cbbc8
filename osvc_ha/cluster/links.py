"""The links between the nodes, and which of them are broken. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import combinations
from typing import NamedTuple

from osvc_ha.cluster.freezes import Reports
from osvc_ha.cluster.types import Cluster


class Link(NamedTuple):
    """Describes the link from this node to another. round_trip: the median in milliseconds; None when no probe was answered."""

    node: str
    round_trip: float | None
    probes: int
    lost: int

    def __str__(self) -> str:
        if self.round_trip is None:
            return f"{self.node} no answer"
        time = f"{self.round_trip:.0f}" if self.round_trip >= 1 else "<1"
        return f"{self.node} {time} ms" + (f", {self.lost} of {self.probes} probes lost" if self.lost else "")


def broken(cluster: Cluster, links: Iterable[Link], reports: Reports) -> tuple[tuple[str, str], ...]:
    """Return the pairs of living nodes that do not reach each other. A node lives when any agent hears it."""
    sees = {name: report.sees for name, report in reports.items() if report.sees and name in cluster.alive()}
    # Agent 3 keeps a lost node in the generations that it reports of itself.
    sees.update({cluster.local: frozenset(cluster.alive())} if cluster.local in sees else {})
    living = sorted({*cluster.alive(), *(node for heard in sees.values() for node in heard)})
    silent = {link.node for link in links if link.round_trip is None}

    def misses(node: str, other: str) -> bool:
        return other not in sees.get(node, living) or (node == cluster.local and other in silent)

    return tuple((node, other) for node, other in combinations(living, 2) if misses(node, other) or misses(other, node))
