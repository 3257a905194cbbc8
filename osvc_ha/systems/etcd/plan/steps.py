"""Steps that several verbs plan. Pure."""

from __future__ import annotations

import zlib
from typing import Optional

from osvc_ha.planner.types import Follows, Step, Verb
from osvc_ha.systems.etcd.state import CHANGE, Actual, Desired, Member

FRESH_SECONDS = 600.0


def step(do: str, on: str, why: str, desired: Desired, patience: float = 0.0, **args: str) -> Step:
    """Any step. None gives a role, so an event may cause each."""
    return Step(do, on, why, tuple(args.items()), needs=Follows.MEMBERSHIP, context=desired, patience=patience)


def resolve(why: str, desired: Desired) -> Step:
    """A refusal."""
    return step("resolve", desired.local, why, desired)


def change(do: str, member: Member, why: str, actual: Actual, desired: Desired) -> Step:
    """Add or remove a member; before that, save a snapshot.

    etcd refuses a change until its members have been connected for 5 s, so it is repeated. A follower looks again by itself.
    """
    at, patience = desired.url(actual.leader), 0.0 if desired.verb is Verb.FOLLOW else desired.config.ready_timeout
    members = f"{zlib.crc32(' '.join(sorted(one.id for one in actual.members)).encode()):08x}"
    if not any(members in name and 0 <= age < FRESH_SECONDS for name, age in actual.snapshots.items()):
        return step("snapshot", f"{CHANGE}-{members}", f"save a snapshot first: {why}", desired, patience, at=at)
    return step(do, member.node, why, desired, patience, at=at, id=member.id)


def own_member(actual: Actual, desired: Desired) -> Optional[Member]:
    """This node's entry in the member list."""
    name = desired.config.member(desired.local)
    return next((one for one in actual.members if one.name == name or one.peer == desired.peer(desired.local)), None)


def is_ours(member: Member, desired: Desired) -> bool:
    """Has this service started it?"""
    return member.name.startswith(desired.config.member(""))


def stranger(actual: Actual, desired: Desired) -> str:
    """A sentence when what answers is not the cluster of this node's data, or not this service's."""
    if actual.members and not any(is_ours(one, desired) for one in actual.members):
        return f"another etcd answers at {desired.url(actual.leader)}; stop it, or set other values for port and peer_port"
    ids = {node: one.cluster for node, one in actual.answers.items()}
    if actual.has_data and actual.identity:
        ids.setdefault(desired.local, actual.identity)
    if len(set(ids.values())) > 1:
        listed = ", ".join(f"{node} of {cluster}" for node, cluster in sorted(ids.items()))
        return f"the nodes have data of different clusters ({listed}); stop those with the old one, and move their folder `data` away"
    return ""
