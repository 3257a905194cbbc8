"""Chooses the order of each new service's nodes, so that the services spread, and those of a lost node spread over the others. Pure.

The order is written into the service, because `placement = spread` of agent 3 gives every service the same order.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence

from osvc_ha.cluster.containers import lasting_containers
from osvc_ha.cluster.types import Cluster, Object

ALL_NODES = "{clusternodes}"


class Spreader:
    """Counts the failover services by their first node, and by their first two. earlier: the services of this project, by path."""

    def __init__(self, cluster: Cluster, home: str, agent: str, earlier: Mapping[str, Object]) -> None:
        # A cluster without an id is made up, for an import on a machine without an agent.
        self._nodes = tuple(cluster.nodes) if cluster.id else ()
        self._home = home
        self._agent = agent
        self._earlier = earlier
        self._firsts: Counter[str] = Counter()
        self._pairs: Counter[tuple[str, ...]] = Counter()
        self._orders = {path: service.scope for path, service in earlier.items()}
        for service in cluster.objects.values():
            # A service of an import that was taken back has no container yet, and keeps its order.
            if service.topology != "flex" and (lasting_containers(service) or service.path in earlier):
                self._count(tuple(dict.fromkeys((*service.placed(), *service.scope))))

    def choose_nodes(self, path: str, begins_at_home: bool, family: Sequence[str] = ()) -> str:
        """Return the value of `nodes` for a service that may run on every node. A service keeps the order that it has.

        family: the services that it should run beside.
        """
        if path in self._earlier:
            written = self._earlier[path].env.get("nodes", ALL_NODES)
            return written if set(self._earlier[path].scope) >= set(self._nodes) else ALL_NODES
        if len(self._nodes) < 2 or self._home not in self._nodes:
            return ALL_NODES
        known = (self._orders[other] for other in family if other in self._orders and {*self._orders[other]} == {*self._nodes})
        self._orders[path] = order = next(known, ()) or self._choose_order(begins_at_home)
        self._count(order)
        if order == self._nodes:
            return ALL_NODES
        # Agent 3 drops repeated and unknown names, so there a node that joins later is included.
        return " ".join((*order[:2], ALL_NODES) if self._agent == "3" else order)

    def _choose_order(self, begins_at_home: bool) -> tuple[str, ...]:
        first = self._home if begins_at_home else min(self._nodes, key=lambda node: (self._firsts[node], node != self._home))
        second = min((node for node in self._nodes if node != first), key=lambda node: self._pairs[first, node])
        return tuple(dict.fromkeys((first, second, *self._nodes)))

    def _count(self, order: tuple[str, ...]) -> None:
        self._firsts.update(order[:1])
        self._pairs[order[:2]] += 1
