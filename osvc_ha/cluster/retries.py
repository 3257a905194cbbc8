"""What a node does about its own instance that has failed, and when. Pure.

The agents give up. A failed instance is no candidate until it is cleared, a resource has a fixed number of restarts, and a half started
instance is neither started nor stopped, which keeps a failover service from all other nodes too.

Only the agents choose where a failover service starts. So its node never starts it: it gives way, and later becomes a candidate again.
It stays out while another node has yet to try, and so each node gets its turn.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import Enum
from typing import NamedTuple

from osvc_ha.cluster.types import Cluster, Instance, Object

# The last pause, the agent's ready period and a start together stay below half a minute.
PAUSES = (3.0, 6.0, 12.0)
# The agent follows a failed restart with the next one within this time.
SETTLE_SECONDS = 2.0
# For what the agents or an application's watcher may still do by themselves.
PATIENT_SECONDS = 15.0
# The pauses begin anew after this time without a failure.
FORGET_SECONDS = 300.0
START_FAILED = "start failed"
STOP_FAILED = "stop failed"
# A failed provision, purge or shutdown is left to the person who has ordered it.
RETRIED = (START_FAILED, STOP_FAILED, "boot failed", "restart failed", "place failed", "toc failed")
# Agent 3 stays in "started" until the instance is up, and a switch leaves "stopped" behind.
RESTING = ("idle", "started", "stopped", *RETRIED)
# The orders of `switch` and `giveback` begin with this.
MOVE = "placed"


class Remedy(Enum):
    """One thing that a node does. The value is for the log."""

    CLEAR = "the agent may start it again"
    COMPLETE = "the rest of it is started"
    GIVE_WAY = "it is stopped here, so that the next node can start it"
    ABORT = "the order that has failed is ended"


class Retry(NamedTuple):
    """Holds a remedy. pause: for how long the instance has to be unchanged before. quiet: the same for its rivals' instances."""

    remedy: Remedy
    pause: float
    quiet: float = 0.0


class Local(NamedTuple):
    """Holds more of this node's instance. down: its resources that are down. is_stopped: a person has stopped one of them."""

    down: Sequence[str] = ()
    is_stopped: bool = False


Look = tuple[str, str, str]


@dataclass(frozen=True)
class History:
    """Holds what is remembered of a troubled service. own, others: the instances at the last reading, and since when they are so."""

    own: Look | None = None
    own_since: float = 0.0
    others: tuple[Look, ...] = ()
    others_since: float = 0.0
    tries: int = 0
    tried_at: float = 0.0

    def note_reading(self, service: Object, cluster: Cluster, now: float) -> History:
        """Return the history with one more reading."""
        own = _describe(service.instances[cluster.local])
        others = tuple(map(_describe, _list_rivals(service, cluster)))
        return replace(
            self,
            own=own,
            own_since=self.own_since if own == self.own else now,
            others=others,
            others_since=self.others_since if self.own and others == self.others else now,
        )

    def note_try(self, retry: Retry, now: float) -> History:
        """Return the history after a remedy. Only one that had a growing pause counts as a try."""
        return History(tries=self.tries + 1 if retry.pause in PAUSES else self.tries, tried_at=now)

    def is_due(self, retry: Retry, now: float) -> bool:
        """Have the pauses of a retry passed?"""
        return now - self.own_since >= retry.pause and now - self.others_since >= retry.quiet


def is_troubled(service: Object, cluster: Cluster) -> bool:
    """Could this node's instance need a remedy? Only then is there more to read."""
    own = service.instances.get(cluster.local)
    return own is not None and service.orchestrate == "ha" and (own.state in RETRIED or own.avail == "warn" or own.order.startswith(MOVE))


def is_retried(service: Object, node: str, cluster: Cluster) -> bool:
    """Does a node try its failed instance again, as far as the other nodes can tell?"""
    instance = service.instances[node]
    is_barred = instance.barred or (cluster.node(node).frozen and not cluster.node(node).held)
    return instance.state in RETRIED and not is_barred and _is_left_to_the_cluster(service, node, cluster)


def choose_retry(service: Object, cluster: Cluster, local: Local, tries: int) -> Retry | None:
    """Return what this node does about its instance; None for nothing. tries: how often it has tried in a row."""
    if not is_troubled(service, cluster) or not _is_left_to_the_cluster(service, cluster.local, cluster):
        return None
    own = service.instances[cluster.local]
    if own.barred or own.state not in RESTING or local.is_stopped:
        return None
    retry = _choose_for_instance(service, cluster, local, PAUSES[min(tries, len(PAUSES) - 1)])
    if service.is_ordered:
        retry = _choose_under_order(service, cluster, retry)
    if not cluster.node(cluster.local).frozen:
        return retry
    # A held node starts nothing, but it must not keep the service from a node that could.
    frees_standby = retry and retry.remedy in (Remedy.GIVE_WAY, Remedy.ABORT) and cluster.standbys(service.path, after=cluster.local)
    return retry if cluster.node(cluster.local).held and frees_standby else None


def _choose_for_instance(service: Object, cluster: Cluster, local: Local, pause: float) -> Retry | None:
    own = service.instances[cluster.local]
    has_failed = own.state in RETRIED
    is_half_started = own.avail == "warn" and bool(local.down)
    if not has_failed and (not is_half_started or _may_be_wanted(service, cluster, local)):
        return None
    if service.topology == "flex" and own.avail == "warn":
        return Retry(Remedy.COMPLETE, pause if has_failed else PATIENT_SECONDS)
    if is_half_started:
        return Retry(Remedy.GIVE_WAY, {"idle": PATIENT_SECONDS, STOP_FAILED: pause}.get(own.state, SETTLE_SECONDS))
    if any(map(_is_at_work, _list_rivals(service, cluster))):
        return None
    has_next = _list_rivals(service, cluster) and cluster.standbys(service.path, after=cluster.local)
    return Retry(Remedy.CLEAR, pause, PATIENT_SECONDS if has_next else 0.0)


def _choose_under_order(service: Object, cluster: Cluster, retry: Retry | None) -> Retry | None:
    """An order that cannot be reached stays, and the agents do nothing else for the service meanwhile."""
    if any(map(_is_at_work, _list_living(service, cluster))):
        return None
    if retry:
        return Retry(Remedy.ABORT, 2 * SETTLE_SECONDS, 2 * SETTLE_SECONDS)
    is_stranded = service.instances[cluster.local].order.startswith(MOVE) and not service.placed()
    return Retry(Remedy.ABORT, PATIENT_SECONDS, PATIENT_SECONDS) if is_stranded else None


def _is_left_to_the_cluster(service: Object, node: str, cluster: Cluster) -> bool:
    """Is an instance provisioned and orchestrated, and has nobody ordered anything but a start or a move?"""
    instances = _list_living(service, cluster)
    has_other_order = any(one.order not in ("", "started") and not one.order.startswith(MOVE) for one in instances)
    return service.orchestrate == "ha" and not has_other_order and service.instances[node].provisioned is True


def _may_be_wanted(service: Object, cluster: Cluster, local: Local) -> bool:
    """Agent 2.1 keeps no record of `stop --rid`, which lasts only for a resource without restarts."""
    return cluster.agent == "2.1" and all(service.config.get(rid, {}).get("restart", "0") == "0" for rid in local.down)


def _list_living(service: Object, cluster: Cluster) -> tuple[Instance, ...]:
    return tuple(service.instances[node] for node in cluster.alive() if node in service.instances)


def _list_rivals(service: Object, cluster: Cluster) -> tuple[Instance, ...]:
    """Return the instances that could run in place of this node's. A service that runs on all its nodes has none."""
    if service.count_wanted() >= len(service.scope):
        return ()
    return tuple(instance for instance in _list_living(service, cluster) if instance.node != cluster.local)


def _is_at_work(instance: Instance) -> bool:
    return instance.state not in RESTING and not instance.state.endswith("failed")


def _describe(instance: Instance) -> Look:
    return instance.state, instance.avail, instance.order
