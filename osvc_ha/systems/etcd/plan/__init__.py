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

from osvc_ha.cluster.addresses import addresses_of
from osvc_ha.cluster.types import Cluster, full_path
from osvc_ha.planner.guard import refuse_unresolved
from osvc_ha.planner.types import Plan, Verb
from osvc_ha.systems.etcd.config import Config
from osvc_ha.systems.etcd.state import Actual, Desired

from .follow import follow
from .start import start
from .status import facts, notes
from .stop import stop, unprovision

__all__ = ["desired", "facts", "guard", "notes", "plan"]

PLANS = {Verb.START: start, Verb.STOP: stop, Verb.FOLLOW: follow, Verb.UNPROVISION: unprovision}


def desired(config: Config, cluster: Cluster, verb: Verb) -> Desired:
    """The members by placement. A stop needs none, so it works while no agent answers."""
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
    """The next step. There is nothing to provision: a start makes what it needs."""
    step = PLANS[desired.verb](actual, desired) if desired.verb in PLANS else None
    return (step,) if step else ()


def guard(actual: Actual, desired: Desired, plan: Plan) -> None:
    """UnsafePlan for what a person has to decide."""
    refuse_unresolved("etcd", plan)
