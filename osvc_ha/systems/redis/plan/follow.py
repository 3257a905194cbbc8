"""FOLLOW: members come and go, and settings that drifted are corrected. Never a role. Pure.

Each node sets its own server's `redis.<directive>` and priority. For the group there is one writer.
Only the first placed node acts, and only while it sees a majority of the cluster. A member that is gone is
forgotten by SENTINEL RESET on one Sentinel at a time, only while everything else is healthy, and at least 30 s apart, as Sentinel's
documentation asks. RESET keeps the config epoch, which REMOVE and MONITOR lose. Run on all Sentinels at once, or in every loop, it leaves
a group without a master for hours (OT-CONTAINER-KIT/redis-operator#1883).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from osvc_ha.planner.renewal import renewal_steps
from osvc_ha.planner.types import Follows, Plan, Step
from osvc_ha.systems.redis.state import Actual, Desired, Health, Seen, Sentinel

from .priority import plan_priority
from .roles import disagreement, foreign, masters_words, named_master
from .settings import bound_quorum, bound_users, monitor_step, sentinel_drift, sentinel_logins, server_drift, server_login, upgrade_users
from .steps import at_sentinel, resolve

APART = 30_000
"""Milliseconds between two resets, and after any change of roles."""


def plan(actual: Actual, desired: Desired) -> Plan:
    """Settings are corrected on every member. Then at most one Sentinel learns its master, or forgets a member that is gone."""
    priority = plan_priority(actual, desired)
    if _busy(actual):
        return priority
    own = (
        *priority,
        *actual.tuning.steps(desired),
        *_renewals(actual, desired),
        *bound_users(actual, desired),
        *upgrade_users(actual, desired),
    )
    if not (desired.first and desired.majority):
        return own
    unclear = foreign(actual, desired) or _unclear(actual, desired)
    if unclear:
        # The priority matters most while there is no master.
        return priority or (resolve(desired, unclear),)
    drift = (*_servers(actual, desired), *_sentinels(actual, desired))
    return tuple(replace(step, needs=Follows.MEMBERSHIP) for step in (*drift, *_one(actual, desired, bool(drift)), *own))


def _renewals(actual: Actual, desired: Desired) -> Plan:
    """A Sentinel has to restart for its certificate, so it waits until all the others are there."""
    spare = all(sentinel.speaks for sentinel in actual.sentinels.values()) and named_master(actual, desired) in actual.masters()
    return renewal_steps((renewal for renewal in actual.renewals if spare or renewal.server != "Sentinel"), desired)


def _busy(actual: Actual) -> bool:
    """A failover or a handover runs, and must not be disturbed."""
    return any(s.failing_over for s in actual.sentinels.values()) or any(s.handover for s in actual.servers.values())


def _unclear(actual: Actual, desired: Desired) -> str:
    """There is no master, or two, or one that the Sentinels do not report: what is seen, as a sentence for a person; or ""."""
    masters = actual.masters()
    name = named_master(actual, desired)
    if not name:
        return f"{masters_words(masters)}, and {disagreement(actual)}; nothing is changed until they agree"
    if masters != (name,):
        return f"the Sentinels report {name} as the master, but {masters_words(masters)}; nothing is changed until there is one master"
    return ""


def _servers(actual: Actual, desired: Desired) -> Iterator[Step]:
    for node in desired.members:
        if actual.servers[node].answers:
            yield from server_drift(actual.servers[node], desired)
            yield from server_login(actual.servers[node], desired)


def _sentinels(actual: Actual, desired: Desired) -> Iterator[Step]:
    quorum = wanted_quorum(actual, desired)
    for sentinel in (actual.sentinels[node] for node in desired.members):
        if sentinel.speaks:
            yield from sentinel_drift(sentinel, desired, quorum or bound_quorum(sentinel, desired))
    yield from sentinel_logins(actual, desired)


def wanted_quorum(actual: Actual, desired: Desired) -> int:
    """Return a majority of the Sentinels of the scope, without those that are down and that every other has forgotten.

    0: correct it now only where it is out of bounds, for which the member would warn.
    """
    if desired.config.quorum:
        return desired.config.quorum
    speaking = tuple(s for s in actual.sentinels.values() if s.speaks)
    if 2 * len(speaking) <= len(desired.scope) or any(s.settled_for < APART for s in speaking):
        return 0
    known = {seen.where for sentinel in speaking for seen in sentinel.sentinels} | {sentinel.node for sentinel in speaking}
    return len([node for node in desired.scope if node in known or node in desired.members]) // 2 + 1


def _one(actual: Actual, desired: Desired, drifts: bool) -> Iterator[Step]:
    """Yield a change to at most one Sentinel. A member is forgotten only while nothing else has to be corrected."""
    lost = [s for s in _present(actual, desired) if s.master != named_master(actual, desired)]
    if lost:
        what = f"reports {lost[0].master} as the master" if lost[0].monitors else f"does not monitor {desired.config.group}"
        master = named_master(actual, desired)
        yield monitor_step(lost[0], desired, f"the Sentinel on {lost[0].node} {what}, and the others report {master}", master)
    elif not drifts:
        yield from _forget(actual, desired)


def _present(actual: Actual, desired: Desired) -> tuple[Sentinel, ...]:
    return tuple(actual.sentinels[node] for node in desired.members if actual.sentinels[node].health is Health.ANSWERS)


def _forget(actual: Actual, desired: Desired) -> Iterator[Step]:
    present = _present(actual, desired)
    healthy = all(s.flags == {"master"} and s.settled_for >= APART for s in present)
    # A Sentinel that was just reset knows no other for a moment. The others must be a majority without it, unless it is the only one.
    if not healthy or 2 * len(present) <= len(desired.scope) or len(present) < max(s.quorum for s in present):
        return
    for sentinel in present:
        gone = sorted(set(_gone((*sentinel.replicas, *sentinel.sentinels), desired)))
        if gone:
            reported = f"{' and '.join(gone)}, down for more than {desired.config.grace:g} s"
            yield Step("reset", sentinel.node, f"the Sentinel on {sentinel.node} forgets {reported}", at_sentinel(desired, sentinel.node))
            return


def _gone(seen: Iterable[Seen], desired: Desired) -> Iterator[str]:
    for item in seen:
        if item.where not in desired.members and not item.well and item.down_for >= desired.config.grace * 1000:
            yield item.where
