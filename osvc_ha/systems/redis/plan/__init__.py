"""Plans for one Sentinel group: one master, its replicas and as many Sentinels, an instance on each node of the scope.

What the plans rest on:

1. *Sentinel decides who is the master; osvc_ha never overrules it.* A server takes the role that a majority of the configured
   Sentinels reports under the highest config epoch, checked against the server's own ROLE (kubeblocks-addons#2590). REPLICAOF is sent
   only to finish a switch that Sentinel has decided (antirez in redis#3837). Sentinel's file is its database: it is written once, and
   changed only when the node's address has changed.
2. *A server starts as a replica without a master* (of a port that refuses connections). In this role it accepts no writes and loses no
   data, whatever its old configuration says. It takes its role (roles.part) after Sentinels and peers have answered. So a master that
   restarts without data erases no replica (kubeblocks#10753), and a master that was replaced while it was down accepts no write.
3. *A member is ready when a failover would work* (status.missing), not when its port answers.
4. *A planned handover loses no write* (stop.py), because two independent mechanisms hold the old master: the pause, during which the
   replicas catch up, and the fence, min-replicas-to-write = all its replicas, which stops its writes as soon as one is promoted, even
   if the process that runs the handover dies. The pause ends by itself. The next START or FOLLOW removes the fence, because the wanted
   number is part of Desired. During a handover its connection subscribes to a channel on the master. The subscription ends with the
   process, so a running handover can be told from one that was killed.
5. *A death is no guess* (takeover.py): the kernel of a node says at once that its server has died, and TAKEOVER asks a Sentinel to replace
   it, which would otherwise wait for down-after.
6. *FOLLOW changes membership and settings, never roles* (follow.py), and only on the first placed node that sees a majority of the
   cluster.
7. *The newest data wins* (priority.py): no member is preferred, and one that may lack writes is not promoted.

Some steps decide late: ``join``, ``monitor`` and ``demote`` check again and use the same pure functions, because the master may change
while a server loads its data.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from osvc_ha.cluster.addresses import address_of, refuse_loopback
from osvc_ha.cluster.our_resources import down_after_of
from osvc_ha.cluster.types import Cluster, filled, settings_of, short_name
from osvc_ha.planner.guard import refuse_unresolved
from osvc_ha.planner.types import Plan, Verb
from osvc_ha.planner.values import address, is_address
from osvc_ha.plugins.sentinel.authority import Claim, Grant, View, Vote, find_grant
from osvc_ha.systems.redis.config import AT_START, Config
from osvc_ha.systems.redis.state import Actual, Desired

from . import follow, provision, start, stop, takeover
from .provision import unmounted
from .status import facts
from .status import notes as usual_notes
from .stop import handover_plan

__all__ = ["Claim", "Grant", "View", "Vote", "find_grant", "desired", "facts", "guard", "handover_plan", "notes", "plan"]

PLANS: Mapping[Verb, Callable[[Actual, Desired], Plan]] = {
    Verb.START: start.plan,
    Verb.STOP: stop.plan,
    Verb.FOLLOW: follow.plan,
    Verb.PROVISION: provision.plan,
    Verb.UNPROVISION: provision.unprovision,
    Verb.TAKEOVER: takeover.plan,
}


def desired(config: Config, cluster: Cluster, verb: Verb) -> Desired:
    """Return what OpenSVC wants of the group. ConfigError for a node without a usable address, or one outside the scope."""
    scope = cluster.own_scope(config.path)
    labelled = {name: node.address for name, node in cluster.nodes.items() if node.address}
    reported = {node: address_of(cluster.node(node), cluster.resolved) for node in scope}
    # Servers and Sentinels report an address in its shortest spelling, and a name as it was given.
    addresses = {node: address(at) if is_address(at) else at for node, at in reported.items()}
    refuse_loopback({**labelled, **addresses})
    service = cluster.object(config.path)
    check_cert = filled(service.env.get("osvc.l4.check_cert", ""), service)
    proxied = any(key.startswith("osvc.l4.") and key.endswith(".check") and "redis" in value for key, value in service.env.items())
    return Desired(
        verb=verb,
        config=config,
        local=cluster.local,
        scope=scope,
        members=cluster.members(config.path, starting=verb is Verb.START),
        staying=cluster.staying(config.path),
        addresses=addresses,
        first=cluster.is_first_placed(config.path),
        majority=cluster.has_majority(),
        unmounted=unmounted(config, service),
        leaving=tuple(node for node, instance in service.instances.items() if instance.leaving),
        dead=tuple(node for node in scope if not cluster.node(node).alive),
        silent=tuple(node for node in scope if cluster.node(node).silent),
        check_cert=check_cert if check_cert.endswith(f"/credentials/{short_name(config.path)}.pem") else "",
        at_start=tuple(pair for pair in settings_of(service, "redis.").items() if pair[0] in AT_START),
        proxy_waits=down_after_of(service, cluster.local) if proxied else None,
    )


def plan(actual: Actual, desired: Desired) -> Plan:
    """Return the steps for the verb; empty when there is nothing to do."""
    return PLANS[desired.verb](actual, desired)


def guard(actual: Actual, desired: Desired, plan: Plan) -> None:
    """Raise UnsafePlan for what only a person can decide, with the sentence that says how."""
    refuse_unresolved("redis", plan)


def notes(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return what an operator should read. For TAKEOVER: why nobody is asked."""
    return takeover.notes(actual, desired) if desired.verb is Verb.TAKEOVER else usual_notes(actual, desired)
