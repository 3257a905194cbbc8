"""Whether the nodes that take over have the memory for it. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from osvc_ha.cluster.types import Cluster

# In a node's figures, beside the paths of the services.
AVAILABLE = "available"
# Node -> the megabytes that are available there, and those that each service's containers use there.
Memory = Mapping[str, Mapping[str, int]]


class Shortage(NamedTuple):
    """Says that ``heir`` would start these services after the loss of ``lost``, and has too few megabytes for them."""

    lost: str
    heir: str
    services: tuple[str, ...]
    needed: int
    available: int


def find_shortages(cluster: Cluster, memory: Memory) -> Iterator[Shortage]:
    """Yield each shortage among the nodes that have told their figures. A service goes to its first standby."""
    for lost, used in sorted(memory.items()):
        moving: dict[str, list[str]] = {}
        for path in sorted(used.keys() & cluster.objects.keys()):
            service = cluster.object(path)
            if service.topology == "flex" or service.orchestrate != "ha":
                continue
            standbys = cluster.standbys(path)
            if standbys:
                moving.setdefault(standbys[0], []).append(path)
        for heir, paths in sorted(moving.items()):
            needed = sum(used[path] for path in paths)
            available = memory.get(heir, {}).get(AVAILABLE)
            if available is not None and needed > available:
                yield Shortage(lost, heir, tuple(paths), needed, available)
