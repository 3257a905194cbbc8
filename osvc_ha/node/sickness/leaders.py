"""Gives a store's leading role from this node to another member."""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial

from osvc_ha.agents.siblings import Evaluated, Siblings, list_resources
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.reconcile import one_by_one, reconcile
from osvc_ha.planner.types import Followed, Plan, Step, Verb
from osvc_ha.plugins.operations import operations_of
from osvc_ha.plugins.terminal.service import evaluate_quickly

LOG = logging.getLogger("osvc_ha.sickness")


def list_stores(path: str, cluster: Cluster, evaluated: Evaluated, host: Host) -> tuple[Followed, ...]:
    """Return those resources of a service that have a leader to move. etcd elects another within a second or two by itself."""
    rids = [rid for rid, name in list_resources(cluster.object(path).config).items() if operations_of(name).switchover]
    return Siblings(path, rids, evaluate_quickly(cluster, evaluated), host)(cluster)


def give_role_away(store: Followed, heirs: Sequence[str], cluster: Cluster, can_write: Callable[[], bool], host: Host) -> bool:
    """Hand over if this node leads, and return whether it did. UnsafePlan if no heir can take over.

    A server that becomes a replica rewrites its files. So where the disk takes nothing, the member is stopped, which hands over too.
    That is done without the agent, whose own stop needs the disk.
    """
    system = store.system
    config = store.config
    switchover = operations_of(system.name).switchover
    assert switchover is not None
    assert system.reporting.group is not None
    actual = system.observe(config, cluster, host)
    if system.reporting.group(actual, system.desired(config, cluster, Verb.FOLLOW)).leader != cluster.local:
        return False

    def report(step: Step) -> None:
        LOG.info("%s: %s", config.path, step.why)

    # The group chooses best by itself, and Redis needs up to 10 s to prefer one replica.
    choices = [""] if set(heirs) == set(cluster.staying(config.path)) else heirs
    steps = _plan_for_first(partial(switchover, actual, system.desired(config, cluster, Verb.STOP)), choices)
    if can_write():
        failure = one_by_one(system, config, steps, host, report)
        if failure is None:
            return bool(steps)
        if can_write():
            raise failure
    reconcile(system, config, cluster, Verb.STOP, host, report)
    return True


def _plan_for_first(plan: Callable[[str], Plan], heirs: Sequence[str]) -> Plan:
    """Return the steps for the first heir that can take over. UnsafePlan if none can."""
    for heir in heirs[:-1]:
        with suppress(UnsafePlan):
            return plan(heir)
    return plan(heirs[-1])
