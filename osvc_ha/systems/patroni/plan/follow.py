"""FOLLOW: keep Patroni running, and its configuration equal to the keywords and the nodes. Pure.

A member that is gone needs no step: its key expires, and Patroni drops its replication slots after ``grace``.
"""

from __future__ import annotations

from osvc_ha.planner.types import Plan
from osvc_ha.systems.patroni.config import LOG
from osvc_ha.systems.patroni.state import Actual, Desired
from osvc_ha.systems.patroni.state.keys import MOVING, PAUSED

from .steps import step, stranger, upkeep
from .takeover import revive


def follow(actual: Actual, desired: Desired) -> Plan:
    """The next steps."""
    log = step("shorten", LOG, f"{desired.config.file(LOG)} is long", desired) if actual.long_log else ()
    if actual.paused or stranger(actual, desired):
        return log
    if PAUSED in actual.stored.raw and MOVING not in actual.stored.raw:
        return step("resume", "poolers", "a move has paused them, and was interrupted", desired)
    why = "etcd's leader is on this node too; an election there would renew the ttl of a dead leader"
    apart = step("move-etcd", actual.etcd_heir, why, desired) if actual.etcd_heir else ()
    return revive(actual, desired) or upkeep(actual, desired) or apart or log
