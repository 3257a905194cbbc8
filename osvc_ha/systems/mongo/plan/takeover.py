"""TAKEOVER: the primary's mongod has died, or its node is silent, and another member is asked to stand for election. Pure.

elect     replSetStepUp at the best placed secondary that is in sync, and at the next one when that refuses or is silent

Nobody stands after one has won. A new primary writes a newer configuration at once, so a second candidate may depose it and then lose.

Why this loses nothing. osvc_ha only asks; the members vote, by their own rules:

- *An acknowledged w:majority write is on a majority of the voters.* A member votes for nobody whose oplog ends before its own, and a
  majority has to vote, so one voter at least has the write, and the winner too (Raft's election restriction; MongoDB's manual,
  "Replica Set Elections"). Who is asked, and when, changes nothing in that. A w:1 write that nobody copied is lost with the primary, as
  in every failover.
- *The follower dies in between.* Before the vote, the election time-out takes its place. All that follows the vote saves time only.
- *Two followers ask.* From the same state both ask the same member first, and it stands once: the second question finds it primary.
- *The process is back before the switch is done.* It comes back as a secondary, whatever it was, and the set still needs an election. Once
  it is in sync it may be asked like the others. If it is primary again, the plan is empty.
- *OpenSVC stops the instance.* Its STOP hands over before mongod ends (stop.py), so there is nothing to ask for, and no member is asked
  whose own instance is being stopped: it would have to hand over again at once.
- *The silent node is alive, and cut off.* Its primary reaches no majority, so it acknowledges no w:majority write, and it steps down. Who
  calls it silent is the cluster (``Desired.lost``), not this plan.

When nobody is asked, ``hindrance`` says why, and the set elects by itself after its election time-out.
"""

from __future__ import annotations

from osvc_ha.planner.round_trips import far_ones
from osvc_ha.planner.types import Plan
from osvc_ha.systems.mongo.state import Actual, Desired, Member, SetConfig

from .steps import group_step
from .topology import Presence, configuration, host_of, named, of_set, presence, primary, reports, where

YOUNG_SECONDS = 3.0
"""A primary that dies so soon after its election probably dies of what its clients ask, and repeat: the next one would, too."""


def plan(actual: Actual, desired: Desired) -> Plan:
    """Ask for an election; nothing while there is a primary, and where ``hindrance`` says why not."""
    config = configuration(actual, desired)
    if config is None or primary(actual, desired) or hindrance(actual, desired):
        return ()
    order = heirs(config, actual, desired)
    name = desired.config.replica_set
    others = f", or else {' or '.join(order[1:])}" if order[1:] else ""
    why = f"{name} has lost its primary: {order[0]} is asked to stand for election{others}"
    return (group_step("elect", name, why, desired, (("order", " ".join(f"{at}={_host(at, actual, desired)}" for at in order)),)),)


def hindrance(actual: Actual, desired: Desired) -> str:
    """Return why nobody is asked although there is no primary, as a sentence; or ""."""
    config = configuration(actual, desired)
    name = desired.config.replica_set
    if config is None or primary(actual, desired):
        return ""
    why = _reason(config, actual, desired)
    return f"nobody is asked to replace the primary of {name}: {why}" if why else ""


def _reason(config: SetConfig, actual: Actual, desired: Desired) -> str:
    if desired.leaving and not desired.lost:
        return f"OpenSVC stops the instance on {desired.local}, and that hands over itself"
    teller, head = named(actual, desired)
    if head and head not in desired.lost:
        return f"{teller} reports that {head} is the primary, and the node {head} is alive"
    there = [member for member in config.voters if _votes(member, actual, desired)]
    if len(there) < config.majority:
        return f"an election needs {config.majority} of {len(config.voters)} voting members, and {len(there)} can vote"
    if 0 <= config.term < max((view.term for view in of_set(actual, desired)), default=-1):
        return "an election runs already"
    age = _age(actual, desired)
    seconds = desired.config.election_timeout / 1000
    if age < YOUNG_SECONDS:
        return f"it died {age:.0f} s after its election, and the next one may die of the same cause; one is elected after {seconds:g} s"
    if not heirs(config, actual, desired):
        return "; ".join(filter(None, (_unfit(member, actual, desired) for member in config.members)))
    return ""


def heirs(config: SetConfig, actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return whom to ask, in this order: secondaries in sync whose instances stay, by priority, near ones first, then by their order in the
    set.

    The members compare their oplogs to the last operation when they vote; this only finds the one that is likely to win.
    """
    fit = [member for member in config.members if not _unfit(member, actual, desired)]
    priorities = {where(member, actual, desired): member.priority for member in fit}
    # When the old primary's node is lost, nobody knows how far the others were from it.
    far = () if desired.lost else far_ones(priorities, actual.round_trips)
    return tuple(sorted(priorities, key=lambda place: (-priorities[place], place in far)))


def _unfit(member: Member, actual: Actual, desired: Desired) -> str:
    """Return why that member is not asked, or ""."""
    place = where(member, actual, desired)
    if not member.electable:
        return f"{place} can never be primary"
    if place in desired.lost:
        return f"the node {place} is silent"
    own = actual.views.get(place)
    reported = reports(place, actual, desired)
    if own is not None and not own.answers:
        return f"mongod on {place} {own.health.words}"
    state = own.state if own is not None else next((peer.state for peer in reported if peer.healthy), "")
    if state != "SECONDARY":
        return f"{place} is {state or 'not reached'}"
    if place in desired.scope and place not in desired.staying and (place != desired.local or desired.leaving):
        return f"OpenSVC stops the instance on {place}"
    behind = _last_known(actual, desired) - _last_known(actual, desired, place)
    return f"{place} is {behind:.0f} s behind" if behind > desired.config.max_lag else ""


def _last_known(actual: Actual, desired: Desired, place: str = "") -> float:
    """Return the time of the newest operation of one member or of all, the dead one included: by their own answers and what
    others heard.
    """
    views = [view for view in of_set(actual, desired) if place in ("", view.node)]
    peers = [peer for view in of_set(actual, desired) for peer in view.peers if place in ("", peer.where)]
    return max([view.optime for view in views] + [peer.optime for peer in peers], default=0.0)


def _votes(member: Member, actual: Actual, desired: Desired) -> bool:
    """Can it vote, as far as this node knows? One that copies data or recovers votes, too."""
    if where(member, actual, desired) in desired.lost:
        return False
    return presence(member, actual, desired) in (Presence.THERE, Presence.UNREADY)


def _age(actual: Actual, desired: Desired) -> float:
    """Return the seconds since the last election, as far as those know it who voted in it."""
    known = [view.clock - view.elected for view in of_set(actual, desired) if view.elected]
    return max(0.0, min(known, default=YOUNG_SECONDS))


def _host(place: str, actual: Actual, desired: Desired) -> str:
    return host_of(place, actual, desired) if place in desired.scope else place
