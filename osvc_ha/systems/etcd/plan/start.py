"""START: run this node's member, as a voter of the one cluster that there is. Pure."""

from __future__ import annotations

from dataclasses import replace
from typing import Optional

from osvc_ha.planner.types import Step
from osvc_ha.systems.etcd.config import DATA, SNAPSHOTS
from osvc_ha.systems.etcd.state import Actual, Desired, Member

from .steps import change, is_ours, own_member, resolve, step, stranger

# How long a start waits for the other members, before it leaves that to them.
MAJORITY_SECONDS = 10.0


def start(actual: Actual, desired: Desired) -> Optional[Step]:
    """The next step."""
    refusal = stranger(actual, desired) or ("" if actual.pid else _refusal(actual, desired))
    if refusal:
        return resolve(refusal, desired)
    if actual.pid:
        return _running(actual, desired)
    if not actual.issued:
        return step("issue", "certificates", "this node has no certificate that fits its address and password_file", desired)
    if not actual.has_data:
        return _join(actual, desired) if actual.members else _begin(actual, desired)
    own = own_member(actual, desired)
    if actual.members and (own is None or own.peer != desired.peer(desired.local)):
        why = f"{desired.peer(desired.local)} is no member any more; its old data moves to {desired.config.file(SNAPSHOTS)}"
        return step("set-aside", DATA, why, desired)
    return step("launch", "etcd", "etcd does not run", desired, members="")


def _refusal(actual: Actual, desired: Desired) -> str:
    config = desired.config
    if not config.tls_files and not config.allow_no_password:
        return "everybody could read and write all keys; set password_file or tls_cert, or allow_no_password=true"
    if actual.has_data and actual.identity is None:
        return f"{config.file(DATA)} was not made by osvc_ha; `osvc-ha etcd restore` takes it over"
    return actual.unfit


def _running(actual: Actual, desired: Desired) -> Optional[Step]:
    here, own, patience = actual.answers.get(desired.local), own_member(actual, desired), desired.config.ready_timeout
    if here is None or not here.leader or own is None:
        if not actual.listens or actual.members:
            why = f"etcd does not serve yet: {actual.troubles.get(desired.local, 'it knows no leader')}"
            return step("wait", "etcd", why, desired, patience)
        why = "etcd has no majority; start the other members, or see docs/operations-postgres.md if they are lost"
        return replace(step("wait", "majority", why, desired, 2 * MAJORITY_SECONDS), theirs=actual.age > MAJORITY_SECONDS)
    if actual.identity != here.cluster:
        return step("remember", here.cluster, "note which cluster this node's data belongs to", desired)
    if own.learner:
        why = f"{desired.local} is a learner, and gets its vote when it has caught up"
        return step("promote", desired.local, why, desired, patience, at=desired.url(actual.leader), id=own.id)
    return None


def _begin(actual: Actual, desired: Desired) -> Step:
    asked = [node for node in desired.scope if node == desired.local or node not in desired.waiting]
    unknown = [node for node in asked if node != desired.local and node not in actual.empty]
    if asked[0] == desired.local and not unknown:
        return step("begin", "etcd", f"no node has data, so {desired.local} begins the cluster", desired)
    seen = "".join(f"; {why}" for node, why in actual.troubles.items() if node in unknown and node not in actual.closed)
    why = f"this node has no data, and no member leads; start the service on all of {' '.join(desired.scope)}{seen}"
    return step("wait" if asked[0] == desired.local else "say-empty", "leader", why, desired, desired.config.ready_timeout)


def _join(actual: Actual, desired: Desired) -> Step:
    own, name = own_member(actual, desired), desired.config.member(desired.local)
    if own is not None and own.name:
        return change("remove", own, f"{desired.local} has lost its data, so its old member is removed", actual, desired)
    if own is not None:
        members = ",".join(f"{name if one is own else one.name or one.id}={one.peer}" for one in actual.members)
        return step("launch", "etcd", f"{desired.local} was added, and copies the data", desired, members=members)
    for one in actual.silent:
        if _is_dead(one, actual, desired):
            return change("remove", one, f"{one.node} is down, and etcd adds no member beside a dead one", actual, desired)
    learner = next((one for one in actual.members if one.learner), None)
    if learner is not None:
        return step("wait", learner.peer, f"{learner.peer} joins first: etcd takes one at a time", desired, desired.config.ready_timeout)
    return change("add", Member("", name, ""), f"{desired.local} joins as a learner", actual, desired)


def _is_dead(member: Member, actual: Actual, desired: Desired) -> bool:
    """A member that was just added does not listen yet, so only the death of its node counts."""
    if not member.name:
        return any(member.peer == desired.peer(node) for node in desired.dead if node in desired.addresses)
    node = member.node
    stopped = node in actual.closed and node not in desired.running and not member.learner
    return is_ours(member, desired) and (stopped or node in desired.dead or node not in desired.scope)
