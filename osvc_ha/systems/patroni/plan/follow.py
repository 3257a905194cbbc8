"""FOLLOW: keep Patroni running, and its configuration equal to the keywords and the nodes. Pure.

A member that is gone needs no step: its key expires, and Patroni drops its replication slots after ``grace``.
"""

from __future__ import annotations

import json

from osvc_ha.planner.types import Plan
from osvc_ha.systems.patroni.config import LOG
from osvc_ha.systems.patroni.state import Actual, Desired
from osvc_ha.systems.patroni.state.keys import MOVING, PAUSED

from .steps import step, stranger, upkeep
from .takeover import revive

# Seconds between two checks of the WAL archive, while all is well and while not; and between two backups for a gap.
CHECK_SECONDS, RECHECK_SECONDS, BACKUP_SECONDS = 3600.0, 60.0, 900.0


def follow(actual: Actual, desired: Desired) -> Plan:
    """The next steps."""
    log = step("shorten", LOG, f"{desired.config.file(LOG)} is long", desired) if actual.long_log else ()
    if actual.paused or stranger(actual, desired):
        return log
    if PAUSED in actual.stored.raw and MOVING not in actual.stored.raw:
        return step("resume", "poolers", "a move has paused them, and was interrupted", desired)
    # An election in etcd would renew the ttl of a dead leader.
    why = "a failover is quickest with etcd's leader on a near node that leads no database"
    apart = step("move-etcd", actual.etcd_heir, why, desired) if actual.etcd_heir else ()
    return revive(actual, desired) or upkeep(actual, desired) or apart or log or _archive(actual, desired)


def _archive(actual: Actual, desired: Desired) -> Plan:
    """A replica archives nothing, so what a dead leader had not archived is missing. Only a later base backup makes up for it."""
    config, server, checked, here = desired.config, actual.server, actual.stored.checked, actual.answers.get(desired.local)
    leads = server.writable and actual.stored.leader == desired.local
    if not (config.pgbackrest_config and config.launch and leads and here and here.timeline) or server.unarchived or server.overdue:
        return ()
    pause = RECHECK_SECONDS if checked.gap or checked.trouble else CHECK_SECONDS
    if checked.timeline != here.timeline or abs(actual.now - checked.at) > pause:
        args = ("timeline", str(here.timeline)), ("archived", server.archived)
        return step("check-archive", config.stanza, "a restore needs every WAL file", desired, args=args, payload=json.dumps(checked))
    if checked.gap and not checked.trouble and desired.scheduled and abs(actual.now - checked.launched) > BACKUP_SECONDS:
        return step("back-up", config.stanza, checked.gap, desired, payload=json.dumps(checked))
    return ()
