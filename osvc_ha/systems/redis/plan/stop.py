"""STOP: a master hands over before it ends. Pure. The order of these steps is what keeps every acknowledged write.

    fence       the master accepts writes only while all its replicas are connected (stays in force if this run is killed)
    prefer      only if Sentinel could choose a replica that is not wanted           (the fence keeps that one from falling behind)
    pause       writes wait, for less than down_after, or Sentinel would take over  (ends by itself)
    drain       every replica that may be chosen has all data
    failover    the pause is prolonged, and one Sentinel is asked to fail over      (never Redis' own FAILOVER: Bitnami PR#14133)
    promoted    a replica is master; from here on the fence holds without this run
    demote      the old master becomes its replica before the pause ends: waiting writes get -READONLY, not +OK (redis#6062)
    door        HAProxy on this node is told                                        (its own checks would find out later)
    disconnect  the old master's clients reconnect, to the new one                  (redis#1083)
    release     the pause and the fence end, unless that would let an old master accept writes
    settle      a majority of the Sentinels reports the new master

Killed before Sentinel heard of ``failover``: the pause ends, the master goes on, and the next check removes the fence. Killed after it:
Sentinel goes on, the fence stops the old master's writes at the promotion, with or without the pause, and Sentinel makes it a replica
within seconds. The next STOP finishes the switch at ``demote``.

Valkey 9's ``SENTINEL FAILOVER ... COORDINATED`` does the same inside the server. It is used with coordinated=true only: it loses no more
writes (9.1.2: none), but it holds an election first, pauses writes for all of failover-timeout when it gets stuck, needs the right to run
FAILOVER on the servers (valkey#2779), and crashed Sentinels of 9.1.0 (valkey#4066).
"""

from __future__ import annotations

from collections.abc import Iterator

from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.round_trips import far_ones
from osvc_ha.planner.types import Plan, Step
from osvc_ha.systems.redis.state import Actual, Desired, Health, Seen, Sentinel

from .priority import list_favourites
from .roles import named_master
from .status import tilted
from .steps import BARRED, URGENT, USUAL, at_sentinel, at_server, group_step, resolve

OVERRIDE = "allow_stop_without_handover=true"
# The part of handover_timeout that all HAProxies together may take. The promotion may take half: both end before the pause does.
PROXY_SHARE = 0.2
# The pause is longer than the wait under it.
DRAIN_MARGIN = 1.2


def plan(actual: Actual, desired: Desired) -> Plan:
    """Hand over if this node is the master and other members stay, then end the processes (launch only), Sentinel last.

    Never another service's processes on this port: a service made by mistake must not stop another one's Redis.
    """
    moved = () if "server" in actual.strangers(desired.config) else _hand_over(actual, desired)
    if moved and moved[0].do == "resolve":
        return moved
    return (*moved, *_end(actual, desired))


def _hand_over(actual: Actual, desired: Desired) -> Plan:
    here = actual.here
    deposed = named_master(actual, desired) not in ("", actual.local)
    if here.role != "master" or not here.answers or (deposed and not _risen(actual)):
        return ()
    if not desired.staying and not _risen(actual):
        return ()
    moves = handover_plan(actual, desired)
    return () if moves[0].do == "resolve" and desired.config.allow_stop_without_handover else moves


def handover_plan(actual: Actual, desired: Desired, to: str = "") -> Plan:
    """Move the master away from this node, to ``to`` if given and else not to a far node, while its processes keep running.

    Also finishes a switch that an earlier run left unfinished. One ``resolve`` step when no replica can take over.
    """
    if _risen(actual):
        return tuple(_finish(actual, desired, _risen(actual)))
    refusal = _refusal(actual, desired, to)
    if refusal:
        return (resolve(desired, refusal, OVERRIDE),)
    heirs = takers(actual, desired)
    far = far_ones(heirs, actual.round_trips)
    wanted = (to,) if to else tuple(node for node in heirs if node not in far)
    favourites = list_favourites(actual)
    preferred = None if set(favourites) <= set(wanted) else wanted[0]
    heir = preferred or " or ".join(favourites)
    return (*_switch(heir, preferred, heirs, actual, desired), *_finish(actual, desired, heir), *_restore(preferred, desired))


def switchover(actual: Actual, desired: Desired, to: str) -> Plan:
    """Plan a handover that a person has asked for. UnsafePlan when it is not possible."""
    if actual.here.role != "master":
        return ()
    if to and to not in desired.staying:
        raise UnsafePlan(f"the instance on {to} is not up; start it, or choose another node")
    if refusal := "" if _risen(actual) else _refusal(actual, desired, to):
        raise UnsafePlan(refusal)
    return handover_plan(actual, desired, to)


def takers(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return the replicas that Sentinel could promote now, lowest priority first."""
    fit = [actual.servers[node] for node in desired.staying if not _unfit(actual, node)]
    return tuple(server.node for server in sorted(fit, key=lambda server: (server.priority, server.node)))


def _risen(actual: Actual) -> str:
    """Another node that is a master already: a switch is under way, or done."""
    return next((node for node in actual.masters() if node != actual.local), "")


def _refusal(actual: Actual, desired: Desired, to: str) -> str:
    here = f"{actual.local} is the master"
    if actual.here.handover:
        return f"{here}, and another command is already handing it over; wait until that command ends"
    heirs = takers(actual, desired)
    if not heirs or (to and to not in heirs):
        reasons = [_unfit(actual, node) for node in ([to] if to in actual.servers else desired.staying)]
        who = f"{to} cannot" if to else "no replica can"
        return f"{here}, and {who} take over: {'; '.join(filter(None, reasons)) or 'there are no replicas'}"
    if named_master(actual, desired) != actual.local:
        return f"{here}, but a majority of the Sentinels does not report it as the master, so they cannot replace it"
    if not _asked(actual, desired):
        unusable = next((s.unusable for s in actual.sentinels.values() if s.unusable), "")
        said = unusable or " and ".join(tilted(actual)) or "none of the remaining Sentinels monitors the group and a replica in sync"
        return f"{here}, and no Sentinel can run the handover: {said}"
    return ""


def _unfit(actual: Actual, node: str) -> str:
    """Return why this node's server cannot be promoted, or "". The Sentinels decide by their last reading of it, so that counts too."""
    server = actual.servers[node]
    if not server.answers:
        return f"redis-server on {node} {server.health.words}"
    if server.role != "slave" or server.master != actual.local:
        return f"{node} is not a replica of {actual.local}"
    if not server.link_up:
        return f"{node} is not in sync"
    if server.priority == BARRED:
        return f"{node} has replica-priority 0, so Sentinel never promotes it"
    seen = [_seen(sentinel, node) for sentinel in actual.sentinels.values() if sentinel.speaks]
    if not any(item.well and item.link_up and item.priority for item in seen):
        return f"{node} is in sync, but the Sentinels have not noticed yet; they check every 10 s, so try again in 10 s"
    return ""


def _seen(sentinel: Sentinel, node: str) -> Seen:
    return next((seen for seen in sentinel.replicas if seen.where == node), Seen(node, link_up=False))


def _asked(actual: Actual, desired: Desired) -> str:
    """Return the Sentinel to ask: one that stays, since this node's ends with it, else this node's.

    Never one in TILT mode, which does nothing.
    """
    for node in (*desired.staying, actual.local):
        sentinel = actual.sentinels[node]
        heirs_known = any(_seen(sentinel, heir).well and _seen(sentinel, heir).link_up for heir in takers(actual, desired))
        if (
            sentinel.health is Health.ANSWERS
            and sentinel.master == actual.local
            and not sentinel.unusable
            and heirs_known
            and not sentinel.tilt
        ):
            return node
    return ""


def _prefer(node: str, sentinel: str, desired: Desired) -> Iterator[Step]:
    why = f"{node} gets replica-priority {URGENT}, so that Sentinel chooses it"
    yield Step("set-server", node, why, (*at_server(desired, node), ("replica-priority", str(URGENT))))
    why = f"wait until the Sentinel on {sentinel} has read the new priority of {node}, which it does every 10 s"
    yield group_step("wait-preferred", node, why, desired, (("priority", str(URGENT)), ("sentinel", sentinel)))


def _restore(preferred: str | None, desired: Desired) -> Iterator[Step]:
    if preferred:
        args = (*at_server(desired, preferred), ("replica-priority", str(USUAL)))
        yield Step("set-server", preferred, f"{preferred} gets its usual priority back", args, always=True)


def _switch(heir: str, preferred: str | None, heirs: tuple[str, ...], actual: Actual, desired: Desired) -> Iterator[Step]:
    """Yield the steps up to the promotion. heir: who becomes the master, in words."""
    node = actual.local
    sentinel = _asked(actual, desired)
    if preferred or not desired.config.coordinated:
        yield _fence(heir, actual, desired)
    if preferred:
        yield from _prefer(preferred, sentinel, desired)
    if not desired.config.coordinated:
        yield from _hold(heirs, actual, desired)
    how = "COORDINATED" if desired.config.coordinated else ""
    yield Step(
        "failover",
        sentinel,
        f"ask the Sentinel on {sentinel} to make {heir} the master",
        (*at_sentinel(desired, sentinel), ("how", how), ("old", desired.server_at(node))),
    )
    yield _with_heirs("promoted", preferred or heirs[0], f"wait until {heir} is the master", heirs, desired)


def _fence(heir: str, actual: Actual, desired: Desired) -> Step:
    node = actual.local
    fence = str(max(1, actual.here.good))
    why = f"{node} gets min-replicas-to-write {fence}, so that its writes stop as soon as {heir} is promoted"
    return Step("fence", node, why, (*at_server(desired, node), ("min-replicas-to-write", fence)))


def _hold(heirs: tuple[str, ...], actual: Actual, desired: Desired) -> Iterator[Step]:
    """Pause and drain: what COORDINATED does inside the server."""
    node = actual.local
    budget = DRAIN_MARGIN * desired.config.drain_timeout
    yield Step("pause", node, f"pause writes on {node} for at most {budget:g} s", (*at_server(desired, node), ("seconds", f"{budget:g}")))
    why = f"wait until {' and '.join(heirs)} {'has' if len(heirs) == 1 else 'have'} all data of {node}"
    yield _with_heirs("drain", node, why, heirs, desired)


def _finish(actual: Actual, desired: Desired, heir: str) -> Iterator[Step]:
    node = actual.local
    yield group_step("demote", node, f"{node} becomes a replica of the new master, {heir}", desired)
    seconds = f"{desired.config.handover_timeout * PROXY_SHARE / max(1, len(actual.proxies)):g}"
    for proxy in actual.proxies:
        yield group_step(
            "door",
            proxy.socket,
            f"tell HAProxy to send writes to {heir}, not to {node}",
            desired,
            (("backends", " ".join(proxy.backends)), ("seconds", seconds)),
        )
    yield Step("disconnect", node, f"disconnect the clients of {node}, so that they reconnect to {heir}", at_server(desired, node))
    yield release(node, desired)
    yield group_step("settle", desired.config.group, f"wait until a majority of the Sentinels reports {heir} as the master", desired)


def release(node: str, desired: Desired) -> Step:
    """The end of every hold on a master's writes."""
    why = f"end the pause and the fence on {node}, if it is a replica now or still the only master"
    return group_step("release", node, why, desired, (("min-replicas-to-write", str(desired.min_replicas)),), always=True)


def _with_heirs(do: str, on: str, why: str, heirs: tuple[str, ...], desired: Desired) -> Step:
    """Return a step that asks the replicas that may take over. Its context is the address of each one's redis-server."""
    peers = " ".join(f"{node}={desired.addresses[node]}" for node in heirs)
    args = (*at_server(desired, desired.local), ("peers", peers))
    return Step(do, on, why, args, context={node: desired.server_at(node) for node in heirs})


def _end(actual: Actual, desired: Desired) -> Iterator[Step]:
    if not desired.config.launch:
        return
    node = actual.local
    strange = actual.strangers(desired.config)
    for what, process, at in (
        ("server", actual.here, at_server(desired, node)),
        ("sentinel", actual.watcher, at_sentinel(desired, node)),
    ):
        if process.health is not Health.ABSENT and what not in strange:
            program = "redis-server" if what == "server" else "Sentinel"
            yield Step(f"end-{what}", node, f"stop {program} on {node}", at)
