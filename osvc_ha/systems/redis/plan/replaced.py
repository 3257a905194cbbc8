"""What to do with this node's master while a Sentinel replaces it, and osvc_ha did not ask for it. Pure.

A person has asked with SENTINEL FAILOVER, or the master was slow for longer than down-after. It lives, and would go on to take writes for
half a second after a replica was promoted. All of them would be lost. So its writes are held as in a planned handover (stop.py), only that
Sentinel has begun already:

    elected     nothing can keep the Sentinel from promoting a replica any more; it does so two ticks of its timer later, 0.1 to 0.2 s
    pause       writes wait, while the replicas receive what was acknowledged                         (ends by itself)
    fence       the master accepts writes only while all its replicas are connected                   (stays in force if this run is killed)
    finish      as soon as a replica is master: demote, door, disconnect and release, as in stop.py
    release     if there is no new master, and no Sentinel replaces this one any more

Sentinel decides everything. Only the writes are held here, and REPLICAOF is sent to the master that the Sentinel has made.

- *The failover is given up* (``-failover-abort-*``). The Sentinel says that it leads none any more, and the next check releases the writes.
  While it does not answer, they stay held: it may go on.
- *The election is lost, or takes long.* Until a Sentinel is elected, the master goes on: it may be the only one for a long time.
- *Two Sentinels have been asked.* They may promote two replicas. Then the writes stay held until one of them is a replica again.
- *The event comes late.* If a replica is master already, the switch is finished at once. What was written in between is lost.
- *The follower is killed under the pause.* At the promotion the fence stops the writes, with or without the pause. Sentinel makes the old
  master a replica about ten seconds later. The next follower checks as soon as it starts, and finishes the switch then. If the failover was
  given up, the pause ends by itself, and FOLLOW removes the fence.
- *The master hangs.* The pause waits in its socket, so that it is in force when the master comes back.
- *The chosen replica hangs.* Sentinel gives up after failover-timeout. The pause ends before, and writes go on until the fence notices that
  the replica is silent (min-replicas-max-lag).
- *A replica is far behind.* The Sentinel does not wait for it. What it has not received when it is promoted is lost.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass

from osvc_ha.planner.types import Plan, Step
from osvc_ha.plugins.sentinel.authority import View, find_grant, find_named_master
from osvc_ha.systems.redis.state import Actual, Desired, Health, Proxy, Server

from .steps import at_server
from .stop import handover_plan, release


@dataclass(frozen=True)
class Next:
    """Says how the plan goes on. steps: to do now. over: check no more until the next event."""

    steps: Plan = ()
    over: bool = False


def leaders(node: str, view: View) -> tuple[str, ...]:
    """Return the Sentinels that replace this node, so that nothing but a failure can stop them."""
    return tuple(vote.sentinel for vote in view.votes if vote.elected and vote.master == node)


def next_steps(
    view: View, desired: Desired, begun: Collection[str] = (), led: Collection[str] = (), proxies: tuple[Proxy, ...] = ()
) -> Next:
    """Plan the next steps.

    begun: the steps, by name, since the event. led: the ``leaders`` of all checks since then. proxies: the HAProxies of this node.
    """
    node = desired.local
    role = next((claim.role for claim in view.claims if claim.node == node), "")
    held = "pause" in begun and "release" not in begun
    if role == "master" and _successor(node, view):
        return Next(_finish(view, desired, proxies))
    if role != "slave" and leaders(node, view):
        return Next(tuple(step for step in _hold(view, desired) if step.do not in begun))
    if role != "slave" and (_may_go_on(node, view, led) if held else role == "master" and _is_deposed(node, view)):
        return Next()
    return Next((release(node, desired),) if held else (), over=True)


def _may_go_on(node: str, view: View, led: Collection[str]) -> bool:
    """Was the failover not given up? A Sentinel that led it and does not answer may promote a replica all the same."""
    return not all(vote.answered and vote.master == node for vote in view.votes if vote.sentinel in led)


def _is_deposed(node: str, view: View) -> bool:
    return find_named_master(view) not in ("", node)


def _successor(node: str, view: View) -> str:
    """Return the one other master, if the Sentinels made it; "" when that is not certain.

    While a replica is promoted, the Sentinels still name the master before it. So their majority counts only when all have answered and
    none replaces anybody: the promoted one must not go back.
    """
    others = [claim.node for claim in view.claims if claim.role == "master" and claim.node != node]
    if len(others) != 1:
        return ""
    grant = find_grant(view)
    settled = find_named_master(view) == others[0] and all(vote.answered and not vote.deposing for vote in view.votes)
    made = bool(leaders(node, view)) or settled or (grant is not None and grant.node == others[0])
    return others[0] if made else ""


def _finish(view: View, desired: Desired, proxies: tuple[Proxy, ...]) -> Plan:
    """Without the wait for the Sentinels at its end: nothing here depends on them."""
    servers = {claim.node: Server(claim.node, Health.ANSWERS if claim.role else Health.SILENT, role=claim.role) for claim in view.claims}
    switch = handover_plan(Actual(desired.local, servers, {}, proxies=proxies), desired)
    return tuple(step for step in switch if step.do != "settle")


def _hold(view: View, desired: Desired) -> Iterator[Step]:
    node = desired.local
    seconds = f"{desired.config.promote_timeout:g}"
    why = f"a Sentinel replaces {node}: pause its writes for at most {seconds} s"
    yield Step("pause", node, why, (*at_server(desired, node), ("seconds", seconds)))
    replicas = sum(claim.follows == node for claim in view.claims)
    if replicas:
        why = f"{node} gets min-replicas-to-write {replicas}, so that its writes stop as soon as a replica is promoted"
        yield Step("set-server", node, why, (*at_server(desired, node), ("min-replicas-to-write", str(replicas))))
