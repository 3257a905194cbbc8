"""Plans for one DRBD resource: OpenSVC alone decides who writes, and we refuse whatever could lead to two writers.

Read ``start`` first, then ``promote`` (may this node become Primary now?) and ``requirements`` (module, .res, protection).
``provision`` has the other verbs, ``status`` is what an operator reads, and ``copies`` judges disks. ``split_brain`` is for a
person. For DRBD itself: ``fence_peer``, the decision of its handler.

Theory.

1. *How data is lost.* Replication keeps one history of writes. It splits when two nodes write while disconnected: each acknowledges writes
   that the other never sees, and afterwards one node's writes are discarded, by hand or by an ``after-sb`` policy. It goes backwards when
   a node with an older copy is promoted: the next resync overwrites everything since. DRBD by itself prevents neither: with its
   defaults (``fencing dont-care``, no quorum) a node without its peer may be promoted at once. Both agents promote when a heartbeat is
   missing, and start the peer even where stonith failed (om3, daemon/imon/orchestration_started.go).
2. *"UpToDate" is what a disk was when its peer was last heard.* After a reboot without its peer, 8.4 with ``fencing dont-care`` calls any
   disk UpToDate again that once was, even a week-old one, and promotes it (seen on 8.4.11). Only with fencing does it say Consistent, and
   ask. So the disk state alone never suffices (promote.outlook). Of each peer one of these must hold: it is connected and no Primary; it is
   known to be Outdated; most nodes, this one included, report its node dead. The last is the one case without proof. It is backed by
   the fence-peer handler (fence_peer.py) on 8.4 and by quorum on 9, and a promotion without either is refused (requirements.py).
3. *Quorum or fencing, never both* (DRBD User's Guide 9): they would be two judges with different votes. 9: ``quorum majority``, and both
   ``on-no-quorum`` and ``on-no-data-accessible`` io-error, because a service with frozen I/O can be neither stopped nor unmounted
   (drbd.ocf, drbd-reactor's promoter). 8.4: ``fencing resource-and-stonith``, which acknowledges no write until the handler has answered;
   ``resource-only`` continues to write while it asks.
4. *A split brain shows in the connection state, StandAlone, not in its handler.* DRBD does not call the handler for a Primary that is to
   become SyncTarget ("I shall become SyncTarget, but I am primary!"), nor for a peer with another size or unrelated data. Perhaps only one
   node is StandAlone: of two nodes whose disks differ in size, 8.4.11 left the other one Connecting, which rule 2 refuses anyway.
   A plain ``connect`` of a Secondary discards nothing, as long as no ``after-sb`` policy does. So it is tried once, and if DRBD disconnects
   again, a person has to decide, with the reason from the kernel's log (state/status.py) in the sentence. That log is lost with a
   reboot, the two histories are not. So a mark on disk remembers the split brain (split_brain.py) until the two nodes have met again,
   which is when DRBD compares them. A peer that was StandAlone before it died may hold the other half of the writes. So it is not ignored
   like other dead peers, unless a majority had fenced it before, or this node has the quorum of 9.
5. *No force.* ``primary --force`` declares whatever is on this disk to be the truth (LINBIT/drbd PR#142). It runs once in a resource's
   life, when every disk is new and seen to be empty (provision.py). The override allow_promote_alone ignores a peer that cannot be reached,
   never a local disk that is not UpToDate.
6. *Checked twice.* Between the plan and ``primary`` a peer may return, even as Primary. The promote step asks the same pure question
   right before, and DRBD, once connected, refuses a second Primary by itself. The cluster does not overrule DRBD either: while DRBD is
   still connected to a Primary that most nodes report dead, we wait until DRBD has lost it too.
7. *STOP demotes, and depends on nothing else*: no cluster, no peer, no disk, no .res. It uses drbdsetup, because a broken file of *another*
   resource fails every drbdadm. It fails only if the kernel does not report the role; whatever else cannot be read is a doubt, which
   forbids a promotion but no demotion. It never takes the resource down: a Secondary that stays connected has the data when it is
   needed, while ``down`` with standby=false is how the agents' own driver loses it (opensvc#150). A device that is held open cannot be
   demoted (State change failed: -12), and the error names who holds it. Only a .res that was rendered for another service holds it back:
   START has refused that resource, so the role is the other's.
8. *No clock decides.* No rule compares times of day; every wait uses the monotonic clock.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from osvc_ha.cluster.addresses import address_of, refuse_loopback
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.guard import refuse_unresolved
from osvc_ha.planner.types import Plan, Verb
from osvc_ha.systems.drbd.config import Config
from osvc_ha.systems.drbd.state import Actual, Desired

from .promote import Kind, Outlook, outlook
from .provision import plan_provision, plan_stop, plan_unprovision
from .start import check, plan_start
from .status import facts, notes, risks

__all__ = ["Kind", "Outlook", "check", "desired", "facts", "guard", "notes", "outlook", "plan", "risks"]

PLANS: Mapping[Verb, Callable[[Actual, Desired], Plan]] = {
    Verb.START: plan_start,
    Verb.STOP: plan_stop,
    Verb.PROVISION: plan_provision,
    Verb.UNPROVISION: plan_unprovision,
}


def desired(config: Config, cluster: Cluster, verb: Verb) -> Desired:
    """Return what OpenSVC wants of the resource. STOP needs no more of the cluster than this node's name.

    ConfigError for a rendered .res whose nodes are unknown, or have no usable address.
    """
    service = cluster.objects.get(config.path)
    nodes = config.nodes or (service.scope if service else ())
    rendered = config.render and verb in (Verb.START, Verb.PROVISION)
    if rendered and not nodes:
        raise ConfigError(f"service {config.path}: not in this cluster, so the nodes of {config.res} are unknown; set the keyword nodes")
    addresses = {node: address_of(cluster.node(node), cluster.resolved) for node in nodes} if rendered else {}
    refuse_loopback(addresses)
    return Desired(
        verb=verb,
        config=config,
        local=cluster.local,
        nodes=nodes,
        alive=cluster.alive(),
        majority=cluster.has_majority(),
        cluster=tuple(sorted(cluster.nodes)),
        addresses=addresses,
        passive=config.passive,
        unused=tuple(node for node in nodes if node != cluster.local and _is_unused(cluster, service, node)),
    )


def _is_unused(cluster: Cluster, service: Object | None, node: str) -> bool:
    """Alive, and never provisioned. A node that is being provisioned will connect soon, and is waited for."""
    instance = service.instances.get(node) if service else None
    alive = node in cluster.alive()
    return alive and instance is not None and instance.provisioned is False and not instance.state.startswith("provisioning")


def plan(actual: Actual, desired: Desired) -> Plan:
    """Return the steps for the verb; empty when there is nothing to do. FOLLOW never does anything."""
    planned = PLANS.get(desired.verb)
    return planned(actual, desired) if planned else ()


def guard(actual: Actual, desired: Desired, plan: Plan) -> None:
    """Raise UnsafePlan where only a person can go on, with the sentence that says how."""
    refuse_unresolved("drbd", plan)
