"""FOLLOW: members come and go, and their votes and priorities follow. Pure. One reconfig at a time, in the order of Percona's operator.

Only the first placed node acts, while it sees a majority of the cluster and the set has a primary. A member that is gone is removed first,
then a surplus vote is taken, then a missing one is given, then priorities are corrected. A removal comes before a new vote: in between, a
set of three then has two voters that both answer, rather than four of which one does not.

Only one change is planned at a time: the step ``settle`` checks again after each.
"""

from __future__ import annotations

from osvc_ha.planner.renewal import renewal_steps
from osvc_ha.planner.types import Follows, Plan, Step
from osvc_ha.systems.mongo.state import Actual, Desired, SetConfig
from osvc_ha.systems.mongo.state.documents import Change
from osvc_ha.systems.mongo.state.setconfig import MARK, Member

from . import problems
from .names import old_names
from .seeds import tell
from .steps import at, group_step, reconfig, resolve
from .topology import committed, configuration, keeps_majority, primary, unheard, where, with_votes, without
from .votes import next_unvoted, next_voter, priorities, vote

MB = 1024 * 1024


def plan(actual: Actual, desired: Desired) -> Plan:
    """Plan on every node: the log, the parameters, and the members that clients find. On one node: one change of the set."""
    own = (*rotate(actual, desired), *hush(actual, desired), *actual.tuning.steps(desired))
    return (*own, *tell(actual, desired), *_follow(actual, desired), *renewal_steps(actual.renewals, desired))


def _follow(actual: Actual, desired: Desired) -> Plan:
    if not (desired.first and desired.majority):
        return ()
    unclear = problems.refusal(actual, desired) or old_names(actual, desired) or problems.lost(actual, desired)
    if unclear:
        return (resolve(desired, unclear),)
    config = configuration(actual, desired)
    # Without a primary an election runs. An uncommitted configuration is a change that is still under way.
    if config is None or not primary(actual, desired) or not committed(actual, desired):
        return ()
    step = _one(config, actual, desired)
    if step is None:
        return ()
    if step.do == "resolve":
        return (step,)
    again = group_step(
        "settle",
        desired.config.replica_set,
        "repeat until members, votes and priorities match the placement",
        desired,
        needs=Follows.MEMBERSHIP,
    )
    return step, again


def _one(config: SetConfig, actual: Actual, desired: Desired) -> Step | None:
    return (
        _removal(config, actual, desired)
        or _vote_less(config, actual, desired)
        or _vote_more(config, actual, desired)
        or priorities(config, desired.scope, actual, desired)
    )


def _removal(config: SetConfig, actual: Actual, desired: Desired) -> Step | None:
    for member in config.members:
        place = where(member, actual, desired)
        if not _is_gone(member, actual, desired) or not keeps_majority(without(config, member.host), actual, desired):
            continue
        why = f"remove {place}: no member has reached it for {desired.config.grace:g} s, and the others are a majority without it"
        return reconfig("remove", place, why, Change("remove", member.host), desired, config, without(config, member.host), actual)
    return None


def _is_gone(member: Member, actual: Actual, desired: Desired) -> bool:
    """OpenSVC runs no instance there, and no member has reached it for ``grace``.

    Never a member that runs on no node of the cluster, nor one that a person has added and that never answered: it may be about to start.
    """
    place = where(member, actual, desired)
    added = MARK in dict(member.tags)
    silent = unheard(place, actual, desired)
    if place in desired.members or member.special or silent is None or not (added or (place in desired.scope and silent.heard)):
        return False
    return silent.silent_for >= desired.config.grace


def _vote_less(config: SetConfig, actual: Actual, desired: Desired) -> Step | None:
    member = next_unvoted(config, actual, desired)
    if member is None:
        return None
    place = where(member, actual, desired)
    after = with_votes(config, member.host, 0, 0)
    why = f"{place} loses its vote: {len(config.voters)} voting members tolerate no more failures than {len(config.voters) - 1}"
    return reconfig("unvote", place, why, Change("unvote", member.host), desired, config, after, actual)


def _vote_more(config: SetConfig, actual: Actual, desired: Desired) -> Step | None:
    node = next_voter(config, actual, desired)
    return vote(node, config, actual, desired) if node else None


def rotate(actual: Actual, desired: Desired) -> Plan:
    """Return a new mongod.log, when this one is too big, or was renamed and mongod still writes to it: mongod never rotates it by itself.

    Only where mongod.conf is the current one: a mongod with another configuration may log anywhere.
    """
    limit = desired.config.log_mb
    size = actual.disk.log
    if not limit or not actual.disk.config or not actual.here.answers or (size is not None and size < limit * MB):
        return ()
    log = desired.config.log
    why = (
        f"{log} was moved away, so mongod opens a new one" if size is None else f"rotate {log}: it has {size // MB} MB, and log_mb={limit}"
    )
    return (group_step("rotate-log", desired.local, why, desired, at(desired, desired.local), Follows.MEMBERSHIP),)


def hush(actual: Actual, desired: Desired) -> Plan:
    """Keep HAProxy's checks out of mongod.log, after each start of mongod."""
    if not (desired.config.quiet and actual.here.answers and actual.here.logs_checks):
        return ()
    why = f"mongod on {desired.local} logs every connection without a login, such as HAProxy's checks: switch that off"
    return (group_step("hush-log", desired.local, why, desired, at(desired, desired.local), Follows.MEMBERSHIP),)
