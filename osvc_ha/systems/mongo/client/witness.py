"""For the follower: who is the primary, when the members last heard from it, and when they have elected another."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.types import Neighbours, Verb
from osvc_ha.systems.mongo.config import Config
from osvc_ha.systems.mongo.plan import desired
from osvc_ha.systems.mongo.plan.topology import primary
from osvc_ha.systems.mongo.state import Actual
from osvc_ha.systems.mongo.state.setconfig import same_host

from .link import LOOK_SECONDS, Peer, Trouble, session
from .peers import own_peer, peer_at
from .reading import mapping

# A member answers ``hello`` when the set has changed, if it is asked to wait for that (4.4 and later): ``after``.

WAIT_SECONDS = 60.0


def after(config: Config, cluster: Cluster, host: Host, heard: str) -> str:
    """Wait until this node's member knows another primary or configuration than ``heard``, a minute at most, and return what it knows.

    "" from a member that cannot wait. Trouble when it does not answer.
    """
    wanted = desired(config, cluster, Verb.STOP)
    with session(own_peer(config, wanted.member_at(wanted.local), host), WAIT_SECONDS + LOOK_SECONDS, login=False) as talk:
        reply = talk.ask("hello")
        if heard and _version(reply) == heard:
            reply = talk.ask("hello", topologyVersion=reply["topologyVersion"], maxAwaitTimeMS=int(1000 * WAIT_SECONDS))
        return _version(reply)


def _version(reply: Mapping[str, Any]) -> str:
    """Return which state of the set that is: it is counted, anew by each process."""
    return str(reply.get("topologyVersion", ""))


# When the members last heard from a node: ``unheard``. The follower of another node asks this when that node is silent.

ASK_SECONDS = 0.5


def head(config: Config, cluster: Cluster, actual: Actual) -> str:
    """Return the node of the primary, if a member runs on one of ours."""
    found = primary(actual, desired(config, cluster, Verb.FOLLOW))
    return found if found in cluster.own_scope(config.path) else ""


def place(config: Config, cluster: Cluster, node: str) -> tuple[str, int]:
    """Return its mongod."""
    return desired(config, cluster, Verb.FOLLOW).hosts[node], config.port


def unheard(config: Config, cluster: Cluster, node: str, host: Host) -> tuple[int, int]:
    """Return how many members have heard nothing from ``node`` for ``node_silence``; and how many there are.

    This node's is one of them: its own follower asks.
    """
    wanted = desired(config, cluster, Verb.FOLLOW)
    others = [peer for peer in wanted.scope if peer not in (node, cluster.local)]
    reported = of_each(lambda other: _status(peer_at(config, wanted.member_at(other), host)), others).values()
    witnesses = sum(is_unheard(status, wanted.member_at(node), config.node_silence) for status in reported)
    members = max((len(status.get("members", ())) for status in reported), default=0)
    return 1 + witnesses, members or len(wanted.scope)


def _status(peer: Peer) -> Mapping[str, Any]:
    """Return what replSetGetStatus says; {} without an answer."""
    try:
        with session(peer, ASK_SECONDS) as talk:
            return mapping(talk.ask("replSetGetStatus"))
    except Trouble:
        return {}


def is_unheard(status: Mapping[str, Any], silent: str, seconds: float) -> bool:
    """Has this member heard nothing from that one for so long?

    Both send heartbeats every ``heartbeatIntervalMillis``, so a member that hears all may be without one for that long. We ask for a
    quarter more. Of a member that it takes for down, mongod knows no state, and its ``lastHeartbeat`` is the last one that failed.
    """
    members: Sequence[Mapping[str, Any]] = status.get("members", ())
    found = next((member for member in members if same_host(str(member.get("name", "")), silent)), None)
    if found is None:
        return False
    reported = ("lastHeartbeat", "lastHeartbeatRecv") if found.get("health") else ("lastHeartbeatRecv",)
    last = max(float(found.get(name, 0.0)) for name in reported)
    return float(status["date"]) - last >= max(seconds, 1.25 * float(status.get("heartbeatIntervalMillis", 2000)) / 1000)


NEIGHBOURS: Neighbours[Config, Actual] = Neighbours(head, place, unheard, after, hangs_up=True)
