"""Which replicas Sentinel may promote, so that the newest data wins. Pure.

Sentinel ranks replica-priority above the offset, and chooses among the replicas that it reaches at that moment. So:

1. *All members have the same priority.* The offset then decides, also while osvc_ha is dead.
2. *A member that may lack writes has priority 0*, which Sentinel never promotes. Each server starts with it, because a server that has
   loaded its append-only file has forgotten its offset. A running replica gets it when it has fallen behind, or is cut off.
3. *It gets the usual priority back when it is in sync*, or when the master is gone and no other replica has more. A write is on the master
   and on a replica, so that takes a majority of the scope without the master. Offsets compare only within one replication history. Between
   other copies the time of the last write decides, and only where Sentinel has nobody else to promote: a clock can be wrong.

Each node sets only its own priority. Where osvc_ha dies in between, the member keeps priority 0.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from osvc_ha.planner.types import Follows, Plan, Step
from osvc_ha.systems.redis.state import Actual, Desired, Server

from .roles import named_master
from .steps import BARRED, USUAL, at_server

# The Sentinels' hello messages pass through the replication every 2 s, so even an idle master is heard more often than this.
QUIET_SECONDS = 3
# Clocks that differ by less are taken as equal, because the question itself takes time.
SKEW_SECONDS = 2.0
PATIENCE_SECONDS = 2.0
BY_HAND = 'see "The newest data wins" in docs/systems/redis.md'


def plan_priority(actual: Actual, desired: Desired) -> Plan:
    """Return the step that gives this node's server its priority, or that lets the others compare its data."""
    here = actual.here
    if not here.answers or any(server.handover for server in actual.servers.values()):
        return ()
    change = _choose_priority(actual, desired)
    if change is not None and change[0] != here.priority:
        priority, reason = change
        args = (*at_server(desired, here.node), ("replica-priority", str(priority)))
        why = f"redis-server on {here.node} gets replica-priority {priority}: {reason}"
        return (Step("set-server", here.node, why, args, needs=Follows.MEMBERSHIP, patience=PATIENCE_SECONDS),)
    if needs_ages(actual) and here.master in actual.servers and here.written is None:
        why = f"no server is the master, so {here.node} tells the others when its data was last written"
        return (Step("tell-age", here.node, why, at_server(desired, here.node), needs=Follows.MEMBERSHIP, patience=PATIENCE_SECONDS),)
    return ()


def list_favourites(actual: Actual) -> tuple[str, ...]:
    """Return the replicas among which Sentinel would choose now, by offsets that it may have read 10 s ago."""
    replicas = [server for server in actual.servers.values() if server.answers and server.role == "slave" and server.priority != BARRED]
    best = min((server.priority for server in replicas), default=BARRED)
    return tuple(sorted(server.node for server in replicas if server.priority == best))


def needs_ages(actual: Actual) -> bool:
    """Is there no master, and no replica that Sentinel may promote?"""
    answering = [server for server in actual.servers.values() if server.answers]
    return actual.here.answers and all(server.role == "slave" and server.priority == BARRED for server in answering)


def describe_bar(actual: Actual, desired: Desired) -> Iterator[str]:
    """Yield why this node's server cannot be promoted although there is no master, and what to do."""
    unheard = [node for node in desired.scope if not actual.servers[node].answers]
    if unheard and needs_ages(actual) and named_master(actual, desired) not in ("", actual.local):
        yield (
            f"{actual.local} has been away, and is not made the master while {' or '.join(unheard)} may have newer data; "
            f"start {desired.config.path} there; if that data is lost, {BY_HAND}"
        )


def _choose_priority(actual: Actual, desired: Desired) -> tuple[int, str] | None:
    """Return the priority of this node's server, with the reason. None: it keeps the one that it has."""
    here = actual.here
    if here.role == "master":
        return USUAL, "all members have the same, so that the newest data wins"
    if here.master not in actual.servers:
        return BARRED, "it has no master yet, and may lack writes"
    is_quiet = here.quiet_for > max(QUIET_SECONDS, desired.config.min_replicas_max_lag)
    if here.link_up and not is_quiet and here.master in actual.masters():
        return USUAL, "it is in sync, and all such members have the same"
    if not is_quiet:
        # The master has gone a moment ago, and a takeover may have chosen this replica.
        return None
    if ahead := _list_ahead(actual, desired):
        return BARRED, f"it is not in sync, and {ahead[0]} has newer data"
    if 2 * sum(sentinel.speaks for sentinel in actual.sentinels.values()) <= len(desired.scope):
        return BARRED, "it is cut off from the others, which may take writes"
    if here.priority == BARRED and not actual.masters() and _is_newest(actual, desired):
        return USUAL, "the master is gone, and no other replica has newer data"
    return None


def _list_ahead(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return the nodes that certainly have writes which this node lacks."""
    here = actual.here

    def is_ahead(server: Server) -> bool:
        if server.history == here.history:
            return server.offset > here.offset
        # A replaced master that returns has older data.
        return server.role == "master" and server.node == named_master(actual, desired)

    return tuple(sorted(node for node, server in actual.servers.items() if server.answers and is_ahead(server)))


def _is_newest(actual: Actual, desired: Desired) -> bool:
    """Does every other replica that may be reached show its data, and has none of them more?"""
    master = named_master(actual, desired)
    if master in ("", actual.local):
        return False
    others = [node for node in desired.scope if node != master]
    replicas = [actual.servers[node] for node in others if actual.servers[node].answers]
    awaited = [node for node in others if node in desired.members and node not in desired.dead and not actual.servers[node].answers]
    if awaited or 2 * len(replicas) <= len(desired.scope):
        return False
    if len({server.history for server in replicas}) == 1:
        return actual.here.offset == max(server.offset for server in replicas)
    return needs_ages(actual) and _find_last_written(replicas) == actual.local


def _find_last_written(replicas: Sequence[Server]) -> str | None:
    """Return the node whose data was written last, by the clock of the first one. None while one of them has not told."""
    times = {}
    for server in replicas:
        if server.written is None:
            return None
        skew = server.clock - replicas[0].clock
        times[server.node] = server.written - skew if server.written and abs(skew) > SKEW_SECONDS else server.written
    return max(times, key=times.__getitem__)
