"""Plans for etcd. Each has only the next step.

Theory.

1. *A cluster is begun once, by one node, with proof.* An empty node that hears no leader cannot tell a new service from one whose other
   members are stopped. So every other node has to say that it is empty, which it does while its own start waits.
2. *A member joins as a learner.* A learner has no vote, so a join that fails never costs the majority. etcd allows one at a time, and
   promotes it only when it has caught up. That orders nodes that start together.
3. *A member without its data is another member.* It has forgotten its votes, and could help to elect a leader that lacks committed
   writes. So it is removed, and added again.
4. *Only a member that does not answer is removed*, or one by its own node. Removing a silent one never takes a vote from the majority.
   A dead node of the scope stays a member until another node needs its place: two members tolerate no failure, either.
5. *A start without a majority succeeds*, with a warning. The others need this member, and an agent stops what has failed to start.
6. *The follower beside etcd's leader tends the cluster.* There is one, so one member is defragmented at a time.

Sources: etcd's manual, "Runtime reconfiguration", "Learner design" and "Maintenance".
"""

from __future__ import annotations

import zlib
from dataclasses import replace

from osvc_ha.cluster.addresses import addresses_of
from osvc_ha.cluster.types import Cluster, full_path
from osvc_ha.planner.guard import refuse_unresolved
from osvc_ha.planner.measures import Group, Measures
from osvc_ha.planner.types import Facts, Follows, Plan, Step, Verb
from osvc_ha.systems.etcd.config import DATA, LOG, SNAPSHOTS, Config
from osvc_ha.systems.etcd.state import CHANGE, DAILY, MB, Actual, Desired, Member, options

# Steps that several verbs plan.

FRESH_SECONDS = 600.0


def step(do: str, on: str, why: str, desired: Desired, patience: float = 0.0, **args: str) -> Step:
    """Make a step. None gives a role, so an event may cause each."""
    return Step(do, on, why, tuple(args.items()), needs=Follows.MEMBERSHIP, context=desired, patience=patience)


def resolve(why: str, desired: Desired) -> Step:
    """Return a refusal."""
    return step("resolve", desired.local, why, desired)


def change(do: str, member: Member, why: str, actual: Actual, desired: Desired) -> Step:
    """Add or remove a member; before that, save a snapshot.

    etcd refuses a change until its members have been connected for 5 s, so it is repeated. A follower checks again by itself.
    """
    at = desired.url(actual.leader)
    patience = 0.0 if desired.verb is Verb.FOLLOW else desired.config.ready_timeout
    members = f"{zlib.crc32(' '.join(sorted(member.id for member in actual.members)).encode()):08x}"
    if not any(members in name and 0 <= age < FRESH_SECONDS for name, age in actual.snapshots.items()):
        return step("snapshot", f"{CHANGE}-{members}", f"save a snapshot first: {why}", desired, patience, at=at)
    return step(do, member.node, why, desired, patience, at=at, id=member.id)


def own_member(actual: Actual, desired: Desired) -> Member | None:
    """Return this node's entry in the member list."""
    name = desired.config.member(desired.local)
    return next((member for member in actual.members if member.name == name or member.peer == desired.peer(desired.local)), None)


def is_ours(member: Member, desired: Desired) -> bool:
    """Has this service started it?"""
    return member.name.startswith(desired.config.member(""))


def stranger(actual: Actual, desired: Desired) -> str:
    """Return a sentence when what answers is not the cluster of this node's data, or not this service's."""
    if actual.members and not any(is_ours(member, desired) for member in actual.members):
        return f"another etcd answers at {desired.url(actual.leader)}; stop it, or set other values for port and peer_port"
    ids = {node: answer.cluster for node, answer in actual.answers.items()}
    if actual.has_data and actual.identity:
        ids.setdefault(desired.local, actual.identity)
    if len(set(ids.values())) > 1:
        listed = ", ".join(f"{node} of {cluster}" for node, cluster in sorted(ids.items()))
        return f"the nodes have data of different clusters ({listed}); stop those with the old one, and move their folder `data` away"
    return ""


# START: run this node's member, as a voter of the one cluster that there is.

# How long a start waits for the other members, before it leaves that to them.
MAJORITY_SECONDS = 10.0


def start(actual: Actual, desired: Desired) -> Step | None:
    """Return the next step."""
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
        return f"{config.file(DATA)} was not made by osvc_ha; `osvc-ha restore {config.path}` takes it over"
    return actual.unfit


def _running(actual: Actual, desired: Desired) -> Step | None:
    here = actual.answers.get(desired.local)
    own = own_member(actual, desired)
    patience = desired.config.ready_timeout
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
    if actual.unguarded:
        return step("require-logins", "etcd", "logins=true, and etcd asks for none or refuses that of root", desired, patience)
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
    own = own_member(actual, desired)
    name = desired.config.member(desired.local)
    if own is not None and own.name:
        return change("remove", own, f"{desired.local} has lost its data, so its old member is removed", actual, desired)
    if own is not None:
        members = ",".join(f"{name if member is own else member.name or member.id}={member.peer}" for member in actual.members)
        return step("launch", "etcd", f"{desired.local} was added, and copies the data", desired, members=members)
    for peer in actual.silent:
        if _is_dead(peer, actual, desired):
            return change("remove", peer, f"{peer.node} is down, and etcd adds no member beside a dead one", actual, desired)
    learner = next((member for member in actual.members if member.learner), None)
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


# STOP ends the process, and the member stays one. UNPROVISION also leaves the cluster, and removes the files.


def stop(actual: Actual, desired: Desired) -> Step | None:
    """Return a leader that gets SIGTERM hands over by itself."""
    return step("end", "etcd", "OpenSVC stops etcd on this node", desired) if actual.pid else None


def unprovision(actual: Actual, desired: Desired) -> Step | None:
    """The data goes only when the others have a majority without it, or all go."""
    if actual.has_data and not desired.last and not stranger(actual, desired):
        own = own_member(actual, desired)
        if not actual.members:
            why = "the other members have no majority, so this node's data may be needed; start them, or purge the whole service"
            return step("wait", "majority", why, desired, desired.config.election_timeout / 200)
        if own is not None:
            voters = [member for member in actual.members if member != own and not member.learner]
            there = [member for member in voters if member not in actual.silent]
            if 2 * len(there) <= len(voters):
                return resolve(f"only {len(there)} of the {len(voters)} other members answer, which is no majority; start them", desired)
            return change("remove", own, f"{desired.local} is unprovisioned, and leaves the cluster", actual, desired)
    return stop(actual, desired) or (step("tidy", "files", "the service is unprovisioned", desired) if actual.has_files else None)


# FOLLOW: snapshots on every node; beside the leader, members that are gone, and the size of the database.

DAY = 86400.0
# Shares of the quota: from here on the status warns; and less than this is not worth a defragmentation.
FULL = 0.7
WASTE = 0.05


def follow(actual: Actual, desired: Desired) -> Step | None:
    """Return the next step."""
    if actual.long_log:
        return step("shorten", LOG, f"{desired.config.file(LOG)} is long", desired)
    own = own_member(actual, desired)
    if own is None or own.learner or desired.local not in actual.answers or stranger(actual, desired):
        return None
    if not any(DAILY in name and 0 <= age < DAY for name, age in actual.snapshots.items()):
        return step("snapshot", DAILY, "this node has no snapshot of the last 24 hours", desired, at=desired.url(desired.local))
    if actual.leader != desired.local or not desired.majority:
        return None
    for member in actual.silent:
        if is_ours(member, desired) and member.node not in desired.scope:
            return change("remove", member, f"{member.node} is no node of the service any more", actual, desired)
    return None if actual.silent else _space(actual, desired) or _reclaim(actual, desired)


def _space(actual: Actual, desired: Desired) -> Step | None:
    """A member serves nobody while it is defragmented. So all have to answer, and a leader hands over first."""
    quota = desired.config.quota_mb * MB
    here = desired.url(desired.local)
    wasteful = [
        node
        for node, answer in actual.answers.items()
        if answer.size - answer.used > max(WASTE * quota, min(answer.used, quota - answer.size))
    ]
    heirs = [member for member in actual.members if not member.learner and member.node != desired.local]
    if wasteful == [desired.local] and heirs:
        why = f"{desired.local} leads, and has to be defragmented"
        return step("move-leader", heirs[0].node, why, desired, at=here, id=heirs[0].id)
    if wasteful:
        node = min(wasteful, key=lambda name: name == desired.local)
        why = f"the database on {node} uses {actual.answers[node].used // MB} of its {actual.answers[node].size // MB} MB"
        return step("defragment", node, why, desired, at=desired.url(node))
    if "NOSPACE" in actual.alarms and all(answer.size < FULL * quota for answer in actual.answers.values()):
        return step("disarm", "NOSPACE", "every member has space again", desired, 2.0, at=here)
    return None


def _reclaim(actual: Actual, desired: Desired) -> Step | None:
    """A full etcd refuses writes until old revisions go, and counts its free pages only at a write. So its sizes prove nothing.

    This is tried once for each revision. The snapshot remembers that, and keeps the old revisions.
    """
    revision = actual.answers[desired.local].revision
    kind = f"{CHANGE}-full{revision}"
    if "NOSPACE" not in actual.alarms or any(name.endswith(f"{kind}.db") for name in actual.snapshots):
        return None
    why = "etcd is full; save a snapshot, drop all old revisions, and defragment each member"
    return step("reclaim", kind, why, desired, at=desired.url(desired.local), revision=str(revision), nodes=" ".join(actual.answers))


# What the status says beside the steps of a start.


def notes(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return warnings of a member that runs."""
    if not actual.pid or not desired.scope:
        return ()
    quota = desired.config.quota_mb
    found = [f"the member {member.node} does not answer" for member in actual.silent]
    size = max((answer.size for answer in actual.answers.values()), default=0)
    if size > FULL * quota * MB:
        found.append(f"the database has {size // MB} MB, and refuses writes at quota_mb={quota}; delete keys, or lower history")
    found += [f"etcd has the alarm {alarm}, and refuses writes; see docs/operations-postgres.md" for alarm in actual.alarms]
    if actual.unfit:
        found.append(actual.unfit)
    elif not actual.issued:
        found.append("password_file or this node's address has changed; for a new password, stop all members, then start them")
    if not set(options(desired)) <= set(actual.argv):
        found.append("keywords have changed since etcd started; restart this service on one node after the other")
    return tuple(found)


def facts(actual: Actual, desired: Desired) -> Facts:
    """Return the members, leader, size and alarms."""
    here = actual.answers.get(desired.local)
    if here is None or not actual.pid:
        return ()
    members = sorted(f"{member.node} (learner)" if member.learner else member.node for member in actual.members)
    return (
        ("leader", actual.leader or "none"),
        ("members", " ".join(members) or "unknown"),
        ("database", f"{here.size / MB:.1f} of {desired.config.quota_mb} MB"),
        ("alarms", " ".join(actual.alarms) or "none"),
    )


def group(actual: Actual, desired: Desired) -> Group:
    """Return who leads, and who follows."""
    healthy = sum(bool(answer.leader) for answer in actual.answers.values())
    url = ",".join(map(desired.url, desired.addresses))
    return Group(actual.leader, bool(actual.leader), len(desired.scope), healthy, url=url, takes_writes=not actual.alarms)


def measures(actual: Actual, desired: Desired) -> Measures:
    """Return the group in numbers."""
    return group(actual, desired).measures(desired.local)


__all__ = ["desired", "facts", "guard", "notes", "plan"]

PLANS = {Verb.START: start, Verb.STOP: stop, Verb.FOLLOW: follow, Verb.UNPROVISION: unprovision}


def desired(config: Config, cluster: Cluster, verb: Verb) -> Desired:
    """Return the members by placement. A stop needs none, so it works while no agent answers."""
    path = config.path
    if verb is not Verb.START and full_path(path) not in cluster.objects:
        return Desired(verb, config, cluster.local, last=True)
    scope = cluster.own_scope(path) if verb is Verb.START else cluster.object(path).scope
    return Desired(
        verb,
        config,
        cluster.local,
        scope,
        addresses_of(cluster, (*scope, cluster.local)),
        running=cluster.members(path),
        dead=tuple(node for node in scope if node not in cluster.alive()),
        waiting=tuple(node for node in scope if cluster.waits(path, node)),
        majority=cluster.has_majority(),
        last=cluster.is_last(path),
    )


def plan(actual: Actual, desired: Desired) -> Plan:
    """Return the next step. There is nothing to provision: a start makes what it needs."""
    step = PLANS[desired.verb](actual, desired) if desired.verb in PLANS else None
    return (step,) if step else ()


def guard(actual: Actual, desired: Desired, plan: Plan) -> None:
    """Raise UnsafePlan for what a person has to decide."""
    refuse_unresolved("etcd", plan)
