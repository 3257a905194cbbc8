"""START: this node's mongod becomes a member with its vote. Pure. The package's own text has the theory."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from osvc_ha.planner.types import Plan, Step
from osvc_ha.systems.mongo.state import Actual, Desired, Health, MemberView
from osvc_ha.systems.mongo.state.documents import Change
from osvc_ha.systems.mongo.state.setconfig import MOST_MEMBERS, Member, SetConfig

from . import problems, provision
from .names import old_names
from .steps import at, group_step, reconfig, resolve
from .topology import configuration, is_entered, lag, member_of, of_set, primary
from .votes import may_vote, priorities, vote, wants_vote

MOST_ASKED = 3
"""A new set needs a majority of this many nodes, or of the scope if that is smaller, to have shown that they have no data."""
FIRST_PAUSE = 1.0
PAUSE = 2.0
"""Seconds between the two checks that have to agree before a set is initiated: on the first node of the scope, and on any other.

A mongod that starts a moment later may listen only after another node's last check, when OpenSVC has not yet told that node about it. Its
own last check comes a pause later, and sees the set that the other node has initiated by then. The longer pause is one heartbeat, so the
other nodes leave it to the first.
"""

HANGS = "check whether the process hangs"
BY_HAND = 'if it is new, initiate the set by hand, once: docs/systems/mongo.md, "Begun by hand"'
"""Before 5.1 a mongod that is in no set does not count its collections."""
LEAST_SECONDS = 1.0
"""Coming closer to the primary by this much is progress. Less may be the difference of two clocks."""
Way = tuple[float, float]
NOWHERE: Way = (0.0, float("inf"))


def plan(actual: Actual, desired: Desired) -> Plan:
    """Return the steps by which this node's instance becomes a member with its vote; empty when it is one."""
    trouble = actual.disk.secret_trouble or actual.disk.taken
    if trouble:
        return (resolve(desired, trouble),)
    if actual.here.health is Health.ABSENT:
        # A mongod that is started under a name that does not reach it could never join.
        words = _misled(actual, desired)
        if words:
            return (resolve(desired, words),)
        launching = replace(desired, launches=desired.config.launch and not actual.runs)
        return (*provision.plan(actual, desired), _run(actual, desired), _wait_ready(actual, launching))
    refusal = _refusal(actual, desired)
    if refusal:
        return (resolve(desired, refusal),)
    words = old_names(actual, desired)
    if words and not _takes_part(actual, desired):
        return (_await_name(words, actual, desired),)
    steps = tuple(_moves(actual, desired))
    if steps and steps[0].do == "resolve":
        return steps
    if not steps and _does_its_part(actual, desired):
        words = problems.leaderless(actual, desired)
        if words:
            return (Step("await-majority", desired.config.replica_set, words, theirs=True),)
    if not steps and not _pending(actual, desired):
        return ()
    return (*steps, _wait_ready(actual, desired))


def _takes_part(actual: Actual, desired: Desired) -> bool:
    return bool(actual.here.initiated) and member_of(desired.local, actual, desired) is not None


def _await_name(words: str, actual: Actual, desired: Desired) -> Step:
    """A person has to say which member has which old name. That needs the mongod with the data to run. Any other one starts again later."""
    if actual.here.initiated:
        return Step("await-majority", desired.config.replica_set, words, theirs=True)
    return resolve(desired, f"{words}; then start {desired.local} again")


def _does_its_part(actual: Actual, desired: Desired) -> bool:
    """It runs, answers, also by its name, and is in the configuration that it knows: without a majority a start can do no more.

    The start must not fail for lack of a majority: agent 2.1 would stop the mongod again, which the other members need. The state does not
    matter, because a member that copies data or recovers votes too.
    """
    here = actual.here
    reached = here.answers and not actual.late
    return reached and bool(here.initiated) and here.state != "REMOVED" and member_of(desired.local, actual, desired) is not None


def _run(actual: Actual, desired: Desired) -> Step:
    node = desired.local
    if desired.config.launch:
        found = f"mongod runs on {node}, but does not accept connections" if actual.runs else f"mongod is not running on {node}"
        return group_step("launch", node, found, desired, at(desired, node))
    return group_step("wait", node, f"wait for mongod on {node}, which OpenSVC or a container starts", desired, at(desired, node))


def _wait_ready(actual: Actual, desired: Desired) -> Step:
    lacking = _pending(actual, desired)
    why = f"wait until {desired.local} is a member in sync" + (f": {lacking}" if lacking else "")
    return replace(group_step("wait-ready", desired.config.replica_set, why, desired), patience=desired.config.ready_timeout)


def _refusal(actual: Actual, desired: Desired) -> str:
    """Return what only a person can repair: another service's mongod or data, a wrong name, a member that can never catch up."""
    words = problems.refusal(actual, desired) or _misled(actual, desired)
    return words or problems.stale(desired.local, actual, desired)


def _misled(actual: Actual, desired: Desired) -> str:
    """That this node does not reach its own mongod by its member's name, as a sentence; or ""."""
    own = desired.member_at(desired.local)
    if own not in actual.unreached:
        return ""
    # replSetReconfig would refuse: "No host described in new configuration ... maps to this node".
    return (
        f"{desired.local} does not reach its own mongod by the name {own}: {actual.unreached[own]}; correct the name, or the keyword bind"
    )


def _pending(actual: Actual, desired: Desired) -> str:
    """Return what this member still lacks, as a sentence; "" when it lacks nothing."""
    here = actual.here
    if here.health is Health.ABSENT:
        return ""
    if here.health is not Health.ANSWERS and here.initiated is not False:
        way_out = f"; {HANGS}" if here.health is Health.SILENT else ""
        return f"mongod on {desired.local} {here.health.words} ({here.trouble}){way_out}"
    if not here.initiated and not of_set(actual, desired):
        return _unfounded(actual, desired)
    member = member_of(desired.local, actual, desired)
    config = configuration(actual, desired)
    words = (problems.late(actual, desired) if member is None else "") or problems.missing(actual, desired)
    if words or config is None or member is None:
        return words
    if not member.votes and not is_entered(desired.local, config, actual, desired):
        return f"the configuration with {desired.local} has not reached {desired.local} and a majority of the voters yet"
    if wants_vote(desired.local, config, actual, desired):
        return f"{desired.local} gets its vote when it is at most {desired.config.max_lag:g} s behind the primary"
    return ""


def _moves(actual: Actual, desired: Desired) -> Iterator[Step]:
    """Yield the next step that is possible now: initiate the set, join it, or get a vote. At most one change of the configuration."""
    here = actual.here
    config = configuration(actual, desired)
    head = primary(actual, desired)
    if not here.initiated and not of_set(actual, desired):
        if not _unfounded(actual, desired):
            yield from _found(desired, actual.disk.adopted)
        return
    if here.state == "PRIMARY" and here.no_users and desired.config.username:
        yield _create_users(desired)
    # The step itself asks whether the configuration is on a majority. While a person changes it again and again, a check may never see it
    # so.
    if not head or config is None:
        return
    mine = member_of(desired.local, actual, desired)
    if mine is None:
        if not actual.late:
            yield _add(config, actual, desired)
    elif mine.half_done:
        yield from filter(None, (priorities(config, (desired.local,), actual, desired),))
    elif may_vote(desired.local, config, actual, desired):
        yield vote(desired.local, config, actual, desired)


def _add(config: SetConfig, actual: Actual, desired: Desired) -> Step:
    node = desired.local
    host = desired.member_at(desired.local)
    if len(config.members) >= MOST_MEMBERS:
        why = f"{desired.config.replica_set} has {MOST_MEMBERS} members, which is MongoDB's maximum; remove one that is not needed"
        return resolve(desired, why)
    why = f"{node} joins {desired.config.replica_set}, without a vote until it has the data"
    entered = Member(config.next_id, host, votes=0, priority=0)
    after = SetConfig(config.name, config.version + 1, config.term, (*config.members, entered), config.id)
    return reconfig("add", node, why, Change("add", host, now=_now(actual, desired)), desired, config, after, actual)


def _now(actual: Actual, desired: Desired) -> int:
    """By the primary's clock, which also measures how long a member is silent; by this node's if the primary is on none of our nodes."""
    head = actual.views.get(primary(actual, desired))
    return int(head.clock if head is not None and head.clock else actual.now)


def _found(desired: Desired, adopted: bool) -> Iterator[Step]:
    node = desired.local
    name = desired.config.replica_set
    pause = 0.0 if adopted or len(desired.scope) == 1 else FIRST_PAUSE if node == desired.scope[0] else PAUSE
    args = (("priority", str(desired.priority(node))), ("pause", f"{pause:g}"), *at(desired, node))
    why = "it has the adopted data" if adopted else "no member has data or is in a replica set"
    yield group_step("initiate", name, f"{node} initiates the replica set {name}: {why}", desired, args)
    if desired.config.username and not adopted:
        yield _create_users(desired)


def _create_users(desired: Desired) -> Step:
    node = desired.local
    why = f"mongod on {node} has no users yet, so {desired.config.username} is created"
    return group_step("create-users", node, why, desired, at(desired, node))


def _unfounded(actual: Actual, desired: Desired) -> str:
    """Return why this node must not initiate the set now, as a sentence; "" when it has to.

    Exactly one node does: the first of the scope among those that run or start, and only after each of them, and every other one that
    answers, has shown that it has no data. A node that sees a set joins that one.
    """
    if not desired.majority:
        return "a new replica set needs a majority of the cluster's nodes; bring the other nodes back first"
    if actual.disk.adopted and actual.here.answers:
        # No other member can begin a set while it sees this data.
        return ""
    asked = [actual.views[node] for node in desired.scope if node in desired.members or actual.views[node].health is not Health.ABSENT]
    for view in asked:
        words = _not_empty(view, view.node == desired.local)
        if words:
            return words
    # Agent 2.1 provisions the other instances after this one. OpenSVC says that they never had anything, and nothing runs there.
    empty = [node for node in desired.waiting if actual.views[node].health is Health.ABSENT]
    least = min(len(desired.scope), MOST_ASKED) // 2 + 1
    shown = len({*(view.node for view in asked), *empty})
    if shown < least:
        return f"a new replica set needs {least} members that answer and have no data, and there is only {shown}; start the others too"
    return problems.late(actual, desired) if asked[0].node == desired.local else f"{asked[0].node} has to initiate the replica set first"


def _not_empty(view: MemberView, mine: bool) -> str | None:
    who = f"mongod on {view.node}"
    if view.health in (Health.ABSENT, Health.SILENT):
        return f"{who} {view.health.words}, and a new replica set begins only after every member has shown that it has no data"
    if view.initiated is None or (view.initiated and not view.set_name):
        return f"{who} does not tell whether it is in a replica set ({view.trouble or view.health.words})"
    if view.initiated:
        return f"{who} is in the replica set {view.set_name}"
    # A mongod that refuses the login is judged by its own node, and only that node may ask for it to be added.
    if view.has_data is None and not (view.health is Health.DENIED and not mine):
        words = f"{who} does not tell whether it has data"
        return f"{words} ({view.trouble})" if view.trouble else f"{words} (possible from MongoDB 5.1 on); {BY_HAND}"
    return f"{who} has data and was never in a replica set" if view.has_data else None


def way(actual: Actual, desired: Desired) -> Way:
    """Return how far this node's member is: (bytes and operations copied, seconds behind the primary).

    A start waits as long as this improves.
    """
    behind = lag(desired.local, actual, desired)
    return actual.here.copied, float("inf") if behind is None else behind


def further(now: Way, best: Way) -> bool:
    """Has it copied something, or made up for some seconds?"""
    # Less than before: it copies anew, from another member. mongod does that ten times at most. Nothing copied: it does not copy now.
    # Two unknown lags (infinity) have no difference, and count as no progress.
    return now[0] not in (0.0, best[0]) or best[1] - now[1] >= LEAST_SECONDS


def furthest(now: Way, best: Way) -> Way:
    """Return what the next check is compared with."""
    return now[0], min(now[1], best[1])
