"""STOP: a primary hands over before mongod ends. Pure.

sync-from       the other secondaries replicate from the one that takes over. Else they replicate from this one until it ends, and
                then sleep for a second without a source (bgsync.cpp), for which w:majority waits
step-down       replSetStepDown: writes are refused, secondaries catch up for at most catch_up s, and the best one is asked to stand for
                election. MongoDB refuses, and stays primary, when none has caught up by then
wait-primary    a majority sees another primary: only now can this mongod end without losing a write
drain           this mongod runs for another second: HAProxy's checks find both, and move clients to the new primary. While it ends it would
                answer no check, and drivers that are disconnected and find no server wait half a second
stop            SIGTERM: mongod writes everything to disk and ends
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.round_trips import far_ones
from osvc_ha.planner.types import Plan, Step
from osvc_ha.systems.mongo.state import Actual, Desired, Health, Member

from . import problems
from .steps import at, group_step, resolve
from .topology import caught_up, configuration, host_of, keeps_majority, lag, member_of, well, where

OVERRIDE = "allow_stop_without_handover=true"
DRAIN_SECONDS = 1
"""More than twice HAProxy's check_interval, which is 200 ms by default."""


def plan(actual: Actual, desired: Desired) -> Plan:
    """Hand over if this node is primary and other members stay, then end mongod (launch only). A secondary just ends."""
    moved = hand_over(actual, desired)
    if moved and moved[0].do == "resolve":
        return moved
    steps = (*moved, *end(actual, desired))
    costs = _costs(actual, desired)
    # With launch=false there is no step that ends mongod, so the last step of the handover says it.
    return (*steps[:-1], replace(steps[-1], why=steps[-1].why + costs)) if steps and costs else steps


def _costs(actual: Actual, desired: Desired) -> str:
    """That the set loses its majority when this mongod ends, as the end of a step's sentence; "" when it does not, or had none."""
    config = configuration(actual, desired)
    mine = member_of(desired.local, actual, desired)
    if config is None or mine is None or not mine.votes or not desired.staying or not keeps_majority(config, actual, desired):
        return ""
    left = [where(member, actual, desired) for member in config.voters if well(member, actual, desired)]
    left = [place for place in left if place in desired.staying or place not in desired.scope]
    if len(left) >= config.majority:
        return ""
    return (
        f"; {desired.config.replica_set} then loses its majority and accepts no writes until another member is back "
        f"({len(left)} of {len(config.voters)} voting members left: {' '.join(left) or 'none'}; {config.majority} needed)"
    )


def hand_over(actual: Actual, desired: Desired) -> Plan:
    """Return the steps by which another member becomes primary; none where this one is not, or where every instance stops."""
    here = actual.here
    node = desired.local
    leads = here.state == "PRIMARY" and here.health in (Health.ANSWERS, Health.DENIED) and not problems.stranger(here, desired)
    if not leads or not desired.staying:
        return ()
    if not takers(actual, desired):
        if desired.config.allow_stop_without_handover:
            return ()
        reasons = "; ".join(filter(None, (_unfit(other, actual, desired) for other in desired.staying)))
        why = f"{node} is the primary, and no secondary can take over: {reasons or 'there are no secondaries'}"
        return (resolve(desired, why, OVERRIDE),)
    return (*_line_up(_heir(actual, desired), actual, desired), *_step_down(actual, desired))


def switchover(actual: Actual, desired: Desired, to: str) -> Plan:
    """Plan a handover that a person has asked for. The other secondaries are frozen meanwhile, so only the heir can be elected.

    A freeze ends by itself if this run is killed. UnsafePlan when the heir cannot take over, or would lose the role again.
    """
    config = configuration(actual, desired)
    fit = takers(actual, desired)
    node = desired.local
    if config is None or actual.here.state != "PRIMARY":
        return ()
    if not fit or (to and to not in fit):
        asked = [to] if to else [other for other in desired.scope if other != node]
        reasons = "; ".join(_unfit(other, actual, desired) or f"the instance on {other} is not up" for other in asked)
        raise UnsafePlan(
            f"{node} is the primary, and {f'{to} cannot' if to else 'no secondary can'} take over: {reasons or 'there is none'}"
        )
    members = {where(member, actual, desired): member for member in config.members if member.electable}
    to = to or where(_heir(actual, desired), actual, desired)
    for place in (node, *fit):
        if members[place].priority > members[to].priority:
            raise UnsafePlan(f"{place} has a higher priority than {to}, and would take the role back; set prefer_first=false")

    def freeze(place: str, seconds: int, why: str) -> Step:
        return Step("freeze", place, why, (("host", members[place].host), ("seconds", str(seconds))), always=not seconds)

    others = [place for place in fit if place != to]
    seconds = desired.config.step_down
    step_down, wait_primary, _ = _step_down(actual, desired)
    return (
        *_line_up(members[to], actual, desired),
        *(freeze(place, seconds, f"{place} does not stand for election, for at most {seconds} s") for place in others),
        step_down,
        group_step(
            "elect", desired.config.replica_set, f"{to} is asked to stand for election", desired, (("order", f"{to}={members[to].host}"),)
        ),
        wait_primary,
        *(freeze(place, 0, f"{place} may stand for election again") for place in (*others, node)),
    )


def _step_down(actual: Actual, desired: Desired) -> Plan:
    budget = desired.config
    node = desired.local
    return (
        group_step(
            "step-down",
            node,
            f"{node} steps down as primary for {budget.step_down} s, after a secondary has caught up, which may take {budget.catch_up} s",
            desired,
            (("seconds", str(budget.step_down)), ("catch_up", str(budget.catch_up)), *at(desired, node)),
        ),
        group_step(
            "wait-primary",
            budget.replica_set,
            f"wait until a member other than {node} is primary",
            desired,
            (("not", host_of(node, actual, desired)),),
        ),
        Step(
            "drain",
            node,
            f"mongod on {node} runs for another {DRAIN_SECONDS} s, until HAProxy has moved its clients to the new primary",
            (("seconds", str(DRAIN_SECONDS)),),
        ),
    )


def _heir(actual: Actual, desired: Desired) -> Member:
    """mongod hands over to the caught-up secondary with the highest priority, among equals the first (chooseElectionHandoffCandidate)."""
    config = configuration(actual, desired)
    fit = takers(actual, desired)
    assert config is not None
    far = far_ones(fit, actual.round_trips)
    able = (member for member in config.members if where(member, actual, desired) in fit)
    return max(able, key=lambda member: (member.priority, where(member, actual, desired) not in far))


def _line_up(heir: Member, actual: Actual, desired: Desired) -> Iterator[Step]:
    """While clients write, only the heir then has caught up, because the others copy from it."""
    config = configuration(actual, desired)
    if config is None or sum(member.visible for member in config.members) < 3:
        return
    yield group_step(
        "sync-from",
        desired.config.replica_set,
        f"{where(heir, actual, desired)} takes over: the other secondaries replicate from it now, so that w:majority does not wait later",
        desired,
        (("heir", heir.host), *at(desired, desired.local)),
    )


def takers(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return the members that could become primary now: on instances that stay, or outside of the cluster."""
    config = configuration(actual, desired)
    places = [where(member, actual, desired) for member in config.members] if config is not None else []
    return tuple(
        place for place in places if (place in desired.staying or place not in desired.scope) and not _unfit(place, actual, desired)
    )


def _unfit(place: str, actual: Actual, desired: Desired) -> str:
    """Return why that member cannot become primary, or ""."""
    config = configuration(actual, desired)
    found = [member for member in config.members if where(member, actual, desired) == place] if config is not None else []
    if not found:
        return f"{place} is not in the set"
    if not found[0].electable:
        return f"{place} can never be primary (votes {found[0].votes}, priority {found[0].priority:g})"
    if not caught_up(place, float("inf"), actual, desired):
        view = actual.views.get(place)
        if view is None:
            return f"{place} is not SECONDARY"
        return f"{place} is {view.state}" if view.state else f"mongod on {place} {view.health.words}"
    if not caught_up(place, desired.config.catch_up, actual, desired):
        return f"{place} is {lag(place, actual, desired):.0f} s behind"
    return ""


def end(actual: Actual, desired: Desired) -> Iterator[Step]:
    """mongod ends, with launch=true."""
    if desired.config.launch and actual.runs:
        yield group_step("stop", desired.local, f"stop mongod on {desired.local}", desired, at(desired, desired.local))
