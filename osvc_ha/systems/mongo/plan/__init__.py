"""Plans for one MongoDB replica set: its members are the instances that OpenSVC places.

What the plans rest on:

1. *The set elects its primary, and its configuration is a replicated register.* osvc_ha overrules neither. The configuration with the
   higher (term, version) is newer, it is in force when a majority of its own voters has it, and only the primary writes it (4.4 and later:
   Schultz, Dardik, Tripakis, "Design and Analysis of a Logless Dynamic Reconfiguration Protocol", OPODIS 2021; MongoDB's manual,
   replSetReconfig). Before 4.4 the server enforces none of this, and osvc_ha keeps the same order.
2. *A reconfig is safe when* (C1) at most one member gains or loses its vote, so that any old majority and any new one share a member;
   (C2) the previous configuration is on a majority, so that no older one can elect a primary; (C3) writes acknowledged under it are on a
   majority too, which the server checks. C1 is checked on the documents themselves (state/documents.py), C2 before and after each
   reconfig. Hence one change, a check, the next change. ``force`` skips all three and can roll back acknowledged writes: no step here uses
   it, only `osvc-ha mongo force-reconfig`, for a person who names the survivors.
3. *The document is edited, never rewritten.* What a person has set (hidden, delayed, arbiter, tags, horizons, a voter's priority 0) stays.
   Members that osvc_ha adds have the tag ``osvc_ha``, and only their votes and priority are changed.
4. *A set is initiated once.* By the first node of the scope, with itself as the only member, after every instance that runs or starts has
   shown in two checks that it is in no set and has no data (start.py, PAUSE). Two sets initiated by mistake would have different
   replicaSetIds, which every node sees and refuses. After that, each instance asks the primary to add its own member, and no other.
5. *A member joins without a vote*: while it copies data it would count for majorities that it cannot help to reach. It gets its vote when
   it is SECONDARY and close to the primary, by its own START, or by FOLLOW if that START was killed. At most seven members vote, and an odd
   number from three on (votes.py).
6. *Leaving.* A primary steps down first, after a secondary has caught up, and ends when another one is primary (stop.py). STOP leaves the
   member in the set. UNPROVISION removes it (provision.py), and FOLLOW removes members that were unreachable for ``grace`` (follow.py),
   both only while a majority of the remaining voters is there. A set that has lost its majority is for a person to repair. A STOP that
   costs the set its majority (one of two members, or one of three with one down) says so in its last step, and goes on. It loses no
   acknowledged write, and a start undoes it. Refusing would hang the drain of a node, or the reboot behind it, and then the power goes off
   without a handover. A primary still hands over first: the remaining member then has all data, for reads, and for a person who continues
   with it alone. Refused is only a STOP that may lose writes, because no secondary has caught up.
7. FOLLOW makes its changes in the order of Percona's operator (percona-server-mongodb-operator, mgo.go): remove members, take votes, give
   votes, set priorities. That operator too makes one change at a time and never forces.
8. *A start without a majority does its own part and succeeds* (``await-majority``, Step.theirs): the other members need this mongod for
   their majority, and an agent that sees a failed start stops it.
9. *The members that clients find* follow placement, not the last heartbeat (seeds.py).
10. *When the primary has died* a secondary is asked at once to stand for election, and the members vote as ever (takeover.py).

Some steps decide late: ``wait-ready`` and ``settle`` check and plan again by the same pure functions, because the primary may change while
a member copies data. Every reconfig step edits the configuration as it is at that moment.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from itertools import takewhile

from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.planner.guard import refuse_unresolved
from osvc_ha.planner.types import Plan, Step, Verb
from osvc_ha.systems.mongo.config import Config
from osvc_ha.systems.mongo.state import Actual, Desired
from osvc_ha.systems.mongo.state.documents import Change

from . import follow, provision, start, stop, takeover
from .names import known_hosts
from .provision import unmounted
from .seeds import seedlist
from .status import facts, notes
from .steps import resolve
from .topology import primary

__all__ = ["NotWantedError", "decide_again", "desired", "facts", "guard", "notes", "plan", "seedlist"]

PLANS: Mapping[Verb, Callable[[Actual, Desired], Plan]] = {
    Verb.START: start.plan,
    Verb.STOP: stop.plan,
    Verb.FOLLOW: follow.plan,
    Verb.PROVISION: provision.plan,
    Verb.UNPROVISION: provision.unprovision,
    Verb.TAKEOVER: takeover.plan,
}

ENDING = (Verb.STOP, Verb.UNPROVISION)


class NotWantedError(ApplyError):
    """The replica set changed since the step was planned, and the step is no longer wanted."""


def desired(config: Config, cluster: Cluster, verb: Verb) -> Desired:
    """Return what OpenSVC wants of the set. ConfigError outside the scope, or (but for STOP and UNPROVISION) without usable names."""
    scope = cluster.own_scope(config.path)
    hosts, misnamed = known_hosts(config, cluster, scope)
    if misnamed and verb not in ENDING:
        raise ConfigError(misnamed)
    return Desired(
        verb=verb,
        config=config,
        local=cluster.local,
        scope=scope,
        members=cluster.members(config.path, starting=verb is Verb.START),
        staying=cluster.staying(config.path),
        hosts=hosts,
        misnamed=misnamed,
        unmounted=unmounted(config, cluster.object(config.path)),
        first=cluster.is_first_placed(config.path),
        majority=cluster.has_majority(),
        waiting=tuple(node for node in scope if cluster.waits(config.path, node)),
        leaving=_leaves(cluster, config.path),
        lost=tuple(node for node in scope if not cluster.node(node).alive),
        silent=tuple(node for node in scope if cluster.node(node).silent),
    )


def _leaves(cluster: Cluster, path: str) -> bool:
    instance = cluster.object(path).instances.get(cluster.local)
    return instance is not None and instance.leaving


def plan(actual: Actual, desired: Desired) -> Plan:
    """Return the steps for the verb; empty when there is nothing to do."""
    if desired.misnamed:
        return () if _nothing_here(actual) else (resolve(desired, desired.misnamed),)
    if desired.unmounted and desired.verb in (Verb.START, Verb.PROVISION) and not actual.runs:
        return (resolve(desired, desired.unmounted),)
    return PLANS[desired.verb](actual, desired)


def _nothing_here(actual: Actual) -> bool:
    """No process and no files here: a service that was created with a mistake can be purged without correcting it."""
    return not actual.runs and not (actual.disk.config or actual.disk.has_data)


def guard(actual: Actual, desired: Desired, plan: Plan) -> None:
    """Raise UnsafePlan for what only a person can decide, with the sentence that says how."""
    refuse_unresolved("mongo", plan)


def decide_again(step: Step, actual: Actual, desired: Desired) -> bool:
    """Is this step still planned, by a new check? False: unknown, because there is no primary now.

    NotWantedError when it is not planned any more, ApplyError with the sentence of a ``resolve`` step.
    """
    if not primary(actual, desired):
        return False
    left = plan(_as_proven(actual, desired), desired)
    refused = next((each for each in left if each.do == "resolve"), None)
    if refused is not None:
        raise ApplyError(refused.why)
    if not _holds(step, left):
        now = "; ".join(each.why for each in left) or "nothing is left to do"
        raise NotWantedError(f"{step.do} {step.on} skipped: the replica set changed since this step was planned; now: {now}")
    return True


def _holds(step: Step, left: Plan) -> bool:
    ahead = tuple(takewhile(lambda each: _what(each) != _what(step), left))
    # A primary is not removed before it has stepped down.
    return len(ahead) < len(left) and all(each.do != "step-down" for each in ahead)


def _what(step: Step) -> tuple[str, str, Change | None]:
    change = dict(step.args).get("change")
    return step.do, step.on, Change.parse(change) if change else None


def _as_proven(actual: Actual, desired: Desired) -> Actual:
    """Without the checks that the step itself makes, or that were made when it was planned: whether the configuration is on a majority, and
    whether this node reaches its own mongod by its name."""
    head = actual.views.get(primary(actual, desired))
    return replace(actual, late="", views={**actual.views, head.node: replace(head, committed=True)}) if head is not None else actual
