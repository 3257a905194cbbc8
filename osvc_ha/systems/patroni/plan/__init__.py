"""Plans for Patroni. Each has only the next steps.

Theory.

1. *Patroni elects.* osvc_ha starts and ends processes, and keeps the configuration equal to the keywords. It never promotes.
2. *Commits wait for a replica*, and etcd's key `sync` says for which. Only a member that provably has them all may lead.
3. *An etcd that does not know the cluster protects nothing.* Whoever starts first would lead, and the others would be rewound to its
   data. So then no Patroni with data is started until all nodes have compared theirs (start.py).
4. *A leader key is freed only where Patroni would free it, or wait for its ttl* (follow.py). That begins an election; it decides none.
5. *A leader stops only when a replica can take over*, or when no other instance stays (stop.py).
6. *A start that needs others succeeds*, with a warning, after ready_timeout. An agent stops what has failed to start, and a copy of a
   large database would then never end.
7. *While a person has paused Patroni*, no event changes anything.

Sources: Patroni's manual, "Replication modes", "DCS Failsafe Mode" and "Convert a Standalone to a Patroni Cluster".
"""

from __future__ import annotations

from osvc_ha.cluster.addresses import addresses_of
from osvc_ha.cluster.backup_verdict import schedule_of
from osvc_ha.cluster.types import Cluster, full_path
from osvc_ha.planner.guard import refuse_unresolved
from osvc_ha.planner.types import Plan, Verb
from osvc_ha.planner.values import joined
from osvc_ha.systems.patroni.config import Config
from osvc_ha.systems.patroni.state import Actual, Desired

from .follow import follow, takeover
from .start import start
from .status import facts, notes
from .stop import stop, unprovision

__all__ = ["desired", "facts", "guard", "notes", "plan"]

PLANS = {Verb.START: start, Verb.STOP: stop, Verb.FOLLOW: follow, Verb.TAKEOVER: takeover, Verb.UNPROVISION: unprovision}


def desired(config: Config, cluster: Cluster, verb: Verb) -> Desired:
    """Return the members by placement, and where etcd is."""
    path = config.path
    addresses = addresses_of(cluster, sorted(cluster.nodes))
    scope = cluster.own_scope(path) if verb is Verb.START else cluster.object(path).scope
    etcd = {joined(*host): joined(*host) for host in config.etcd_hosts}
    if not etcd and config.etcd in cluster.objects:
        etcd = {node: joined(addresses[node], config.etcd_port) for node in cluster.object(config.etcd).scope if node in addresses}
    return Desired(
        verb,
        config,
        cluster.local,
        scope,
        addresses,
        etcd,
        staying=cluster.staying(path),
        waiting=tuple(node for node in scope if cluster.waits(path, node)),
        dead=tuple(name for name, node in cluster.nodes.items() if not node.alive),
        silent=tuple(name for name, node in cluster.nodes.items() if node.silent),
        restarts=cluster.restarts(path),
        last=cluster.is_last(path),
        owner=f"{full_path(path)} of cluster {cluster.id}",
        scheduled=bool(schedule_of(cluster.object(path))),
    )


def plan(actual: Actual, desired: Desired) -> Plan:
    """Return the next steps. There is nothing to provision: Patroni makes or copies the data at its start."""
    return PLANS[desired.verb](actual, desired) if desired.verb in PLANS else ()


def guard(actual: Actual, desired: Desired, plan: Plan) -> None:
    """Raise UnsafePlan for what a person has to decide."""
    refuse_unresolved("patroni", plan)
