"""When the Sentinels last heard from a node: ``unheard``. The follower of another node asks this when that node is silent."""

from __future__ import annotations

from collections.abc import Sequence

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.types import Neighbours, Verb
from osvc_ha.planner.values import joined
from osvc_ha.plugins.sentinel.connections import Silence, links
from osvc_ha.plugins.sentinel.protocol import Reply
from osvc_ha.systems.redis.config import Config
from osvc_ha.systems.redis.plan import desired
from osvc_ha.systems.redis.plan.roles import named_master
from osvc_ha.systems.redis.state import Actual
from osvc_ha.systems.redis.state.replies import Names, number, parse_pairs

from .peers import sentinel_peer
from .reading import names_of

ASK_SECONDS = 0.25


def head(config: Config, cluster: Cluster, actual: Actual) -> str:
    """Return the node that the Sentinels name."""
    return named_master(actual, desired(config, cluster, Verb.FOLLOW))


def place(config: Config, cluster: Cluster, node: str) -> tuple[str, int]:
    """Return its redis-server."""
    return desired(config, cluster, Verb.FOLLOW).addresses[node], config.port


def unheard(config: Config, cluster: Cluster, node: str, host: Host) -> tuple[int, int]:
    """Return how many Sentinels have heard nothing from the servers of ``node``, the master's, for ``node_silence``; and how many there
    are.

    A Sentinel pings every ``ping_period``, so one that hears all may be without an answer for that long. We ask for half as long more.
    """
    addresses = desired(config, cluster, Verb.FOLLOW).addresses
    names = names_of(config, addresses)
    peers = [sentinel_peer(config, joined(at, config.sentinel_port), host) for peer, at in addresses.items() if peer != node]
    questions = (("SENTINEL", "MASTER", config.group), ("SENTINEL", "SENTINELS", config.group))
    answers = [
        answer for answer in links().ask({peer: questions for peer in peers}, ASK_SECONDS).values() if not isinstance(answer, Silence)
    ]
    least = max(1000 * config.node_silence, 1.5 * config.ping_period)
    witnesses = sum(silence_of(node, answer, names) >= least for answer in answers)
    return witnesses, max((1 + len(_items(answer[1])) for answer in answers), default=len(addresses))


def silence_of(node: str, answer: Sequence[Reply], names: Names) -> int:
    """Return milliseconds since a Sentinel last heard from the node; 0 when it does not say, or when that node has no master."""
    master = parse_pairs(answer[0])
    sentinels = [parse_pairs(reply) for reply in _items(answer[1])]
    if names.server(master.get("ip", ""), master.get("port", "")) != node:
        return 0
    others = [sentinel for sentinel in sentinels if names.sentinel(sentinel.get("ip", ""), sentinel.get("port", "")) == node]
    return min(number(entry.get("last-ok-ping-reply")) for entry in (master, *others))


def _items(reply: Reply) -> tuple[Reply, ...]:
    return tuple(reply) if isinstance(reply, list) else ()


NEIGHBOURS: Neighbours[Config, Actual] = Neighbours(head, place, unheard)
