"""TAKEOVER: the master's process has died, or its node has, and a Sentinel is asked to replace it at once. Pure.

    level       the replicas read what the dead master has sent them, and the one with the most data is preferred; only when they differ
    ask         one Sentinel is asked to fail over, without waiting for down-after
    attach      as soon as a replica is promoted, the others replicate from it, so that it may take writes (min-replicas-to-write)

*Why nothing that was acknowledged and replicated is lost.* Only a replica that had its master until the end is asked for, and of those the
one with the most data. A write that any of them holds is therefore in the new master. Sentinel itself may choose by offsets that it read
a second ago. So where the offsets differ, the fullest replica gets the best priority. Sentinel reads INFO again between accepting
SENTINEL FAILOVER and choosing, if its last reading is older than 1 s (sentinelSendPeriodicCommands). It does not wait for the answer, so
only the Sentinel on that replica's own node is sure to get it in time. Another Sentinel is asked only when it knows the priority. A replica
cannot simply copy from a fuller one: without a master itself, that one answers -NOMASTERLINK.

*Who decides.* Sentinel. ``ask`` is refused by one that names another master, and ignored where a failover runs already (-INPROG).

- The follower dies after ``level``: the fullest replica stays preferred, and Sentinel fails over after down-after. After
  ``ask``: Sentinel goes on, and attaches the other replicas itself, a second later.
- Two followers ask: both ask the first Sentinel of the same order, and the second hears -INPROG.
- The process is back before ``ask``: if it is the master again, nothing is asked. Back after it, as a replica: START gives it no role while
  a Sentinel replaces it (roles.part). Back as a master, by a container engine: ``attach`` pauses its writes, and makes it a replica.
- OpenSVC stops the instance: it hands over by itself (stop.py), and nothing is asked. Nor is a replica chosen that OpenSVC is stopping.
- The new master dies, too, within failover-timeout: this is a crash loop, and Sentinel's own rules decide.
"""

from __future__ import annotations

from osvc_ha.planner.round_trips import far_ones
from osvc_ha.planner.types import Plan, Step
from osvc_ha.systems.redis.state import Actual, Desired, Health, Sentinel, Server

from .priority import list_favourites
from .roles import named_master
from .status import tilted
from .steps import BARRED, URGENT

# Milliseconds after which a Sentinel that leads a failover reads a replica's INFO again (sentinelSendPeriodicCommands).
READS_AGAIN = 1000


def plan(actual: Actual, desired: Desired) -> Plan:
    """Ask for another master, if the one that the Sentinels name is gone and nobody replaces it yet."""
    dead = gone(actual, desired)
    if not dead or hindrance(actual, desired):
        return ()
    group = desired.config.group
    old = (("old", dead),)
    asked = informed(actual, desired) if is_level(actual, desired) else ()
    first = (*asked, *sentinels(actual, desired))[0]
    level = Step(
        "level", group, f"the replica with the most data of {dead} is to be chosen, once all have read what it sent", context=desired
    )
    words = f"redis-server on {dead} has died: ask the Sentinel on {first} to make another one the master"
    return (
        *(() if is_level(actual, desired) else (level,)),
        # Without Sentinels, the step waits for one that would choose rightly.
        Step("ask", first, words, (*old, ("sentinels", " ".join(asked))), context=desired),
        Step("attach", group, "let the other replicas follow the new master as soon as there is one", old, context=desired),
    )


def gone(actual: Actual, desired: Desired) -> str:
    """Return the master that the Sentinels name and that serves no more; "" when it serves, may serve, is being replaced, or is to stop."""
    name = named_master(actual, desired)
    if name not in actual.servers or name in desired.leaving:
        return ""
    server = actual.servers[name]
    # A server that was started again replicates from no node of the scope: it serves nobody until START gives it a role.
    serves = server.answers and (server.role == "master" or server.master in actual.servers)
    unsure = server.health in (Health.SILENT, Health.BUSY, Health.DENIED) and name not in desired.dead
    moving = any(node != name for node in actual.masters()) or any(sentinel.failing_over for sentinel in actual.sentinels.values())
    return "" if serves or unsure or moving else name


def hindrance(actual: Actual, desired: Desired) -> str:
    """Return why no Sentinel is asked although the master is gone, as a sentence; "" when one is."""
    dead = gone(actual, desired)
    able = sentinels(actual, desired)
    if not dead:
        return ""
    left = f"redis-server on {dead} has died, and the Sentinels are left to decide by themselves: "
    speaking = [sentinel for sentinel in actual.sentinels.values() if sentinel.speaks and sentinel.master == dead]
    if speaking and all(_unsettled(sentinel) for sentinel in speaking):
        since = f"less than failover_timeout ({desired.config.failover_timeout / 1000:g} s)"
        return f"{left}it had been the master for {since}, as in a crash loop"
    found = heirs(actual, desired)
    if not found:
        return f"{left}no replica was in sync with it"
    if len({actual.servers[node].history for node in found}) > 1:
        return f"{left}{' and '.join(found)} come from different masters, so it cannot be told which has more data"
    if not chosen(actual, desired):
        return f"{left}only {' and '.join(_fullest(actual, found))} has all data, and OpenSVC is stopping it"
    return "" if able else f"{left}{' and '.join(tilted(actual)) or 'none of them can begin a failover'}"


def notes(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return the same for the log."""
    return tuple(filter(None, (hindrance(actual, desired),)))


def heirs(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return the replicas that had the dead master until its end, in Sentinel's order.

    Sentinel may choose any of them, also one that is to stop.
    """
    dead = gone(actual, desired)
    synced = [server for server in actual.servers.values() if server.answers and _in_sync(server, dead, desired)]
    fit = sorted((server for server in synced if server.priority != BARRED), key=lambda server: (server.priority, server.node))
    # A replica that has caught up a moment ago may have the most, and still be barred.
    fuller = [server for server in synced if fit and server.offset > max(other.offset for other in fit)]
    return tuple(server.node for server in (*fit, *fuller))


def _in_sync(server: Server, dead: str, desired: Desired) -> bool:
    """All links are down now, so what counts is since when: a write was taken only while a replica had answered within max-lag."""
    return server.role == "slave" and server.master == dead and (server.link_up or server.lost_for <= desired.config.min_replicas_max_lag)


def chosen(actual: Actual, desired: Desired) -> str:
    """Return the replica that is to be the master, unless Sentinel takes another one that is as good; "" for none."""
    return next(iter(_list_best(actual, desired)), "")


def _list_best(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return the replicas that have all data, are not about to stop, and are near."""
    equal = [node for node in _fullest(actual, heirs(actual, desired)) if node in desired.members]
    # Only the dead master's own node knows how far the others are from it.
    far = far_ones(equal, actual.round_trips) if gone(actual, desired) == actual.local else ()
    return tuple(node for node in equal if node not in far)


def _fullest(actual: Actual, nodes: tuple[str, ...]) -> tuple[str, ...]:
    most = max((actual.servers[node].offset for node in nodes), default=0)
    return tuple(node for node in nodes if actual.servers[node].offset == most)


def sentinels(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return those that can begin the failover now, in the order in which every follower asks.

    The Sentinel of the chosen replica comes first, and the dead master's own comes last.
    """
    dead = gone(actual, desired)
    heir = chosen(actual, desired)
    able = [node for node in desired.scope if _able(actual.sentinels[node], dead)]
    return tuple(sorted(able, key=lambda node: (node != heir, node == dead)))


def _able(sentinel: Sentinel, dead: str) -> bool:
    return sentinel.speaks and sentinel.master == dead and not (sentinel.unusable or sentinel.tilt or _unsettled(sentinel))


def _unsettled(sentinel: Sentinel) -> bool:
    return sentinel.settled_for < sentinel.failover_timeout


def is_level(actual: Actual, desired: Desired) -> bool:
    """Have the replicas read everything, and would Sentinel choose the right one?"""
    return not is_reading(actual, desired) and not needs_preference(actual, desired)


def needs_preference(actual: Actual, desired: Desired) -> bool:
    """Could Sentinel choose a replica that is worse than the chosen one?"""
    candidates = set(list_favourites(actual)) & set(heirs(actual, desired))
    return not (candidates and candidates <= set(_list_best(actual, desired)))


def is_reading(actual: Actual, desired: Desired) -> bool:
    """Is a replica still connected to the dead process? The links to a node without power stay up for a minute, and bring nothing more."""
    return gone(actual, desired) not in desired.dead and any(actual.servers[node].link_up for node in heirs(actual, desired))


def informed(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return those of ``sentinels`` that will choose by the chosen replica's present priority."""
    heir = chosen(actual, desired)

    def knows(node: str) -> bool:
        seen = next((seen for seen in actual.sentinels[node].replicas if seen.where == heir), None)
        return seen is not None and (seen.priority == URGENT or (node == heir and seen.read_ago > READS_AGAIN))

    return tuple(node for node in sentinels(actual, desired) if heir and (actual.servers[heir].priority != URGENT or knows(node)))


def any_will_do(actual: Actual, desired: Desired) -> bool:
    """Have all replicas the same data, so that no choice loses a write?"""
    return len({actual.servers[node].offset for node in heirs(actual, desired)}) == 1
