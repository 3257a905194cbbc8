"""What the follower does: FOLLOW and TAKEOVER. Pure."""

from __future__ import annotations

import json

from osvc_ha.planner.types import Plan
from osvc_ha.systems.patroni.config import LOG, STARTED
from osvc_ha.systems.patroni.state import Actual, Desired
from osvc_ha.systems.patroni.state.keys import MOVING, PAUSED

from .steps import RACE_SECONDS, admit, heirs, release, step, stranger, upkeep

# TAKEOVER: a process of this node has died, or the leader's node is silent.
#
# - *PostgreSQL has died.* Patroni would see it at its next check, so it is woken.
# - *Patroni has died.* Nobody renews its key or answers the listeners' checks, so it is started again. It finds its role in etcd.
# - *Both have died on the leader.* This node takes no more writes, which is what the ttl would prove 20 s later. So its key is freed, as
#   after a clean stop. Only in synchronous mode: otherwise its disk may have acknowledged commits that no replica has.
# - *The leader's node is silent for a majority* (node_silence). It may live, cut off. Its commits wait for a replica that
#   it cannot reach, and it must write to etcd before it stops waiting, which it cannot do either. So it acknowledges nothing, and its
#   key can be freed. The price: until it demotes itself, clients on its side read old data while the new leader takes writes.
#
# A leader that returns has, for a moment, an old view of etcd. It finds no replica, says so in the key `sync`, and then commits alone.
# Patroni writes that key only over the revision that it knows. So the transaction that frees the leader key gives `sync` a new revision:
# a view that still shows the old leader can change nothing.
#
# Its lease is revoked too. With a lease that it can renew, Patroni trusts that view and promotes again. Two timelines then have one number,
# which hides that it needs a rewind.
#
# The key is deleted only if it still names the same node, so it does no harm when two followers ask.


def takeover(actual: Actual, desired: Desired) -> Plan:
    """Return the next steps."""
    leader = actual.stored.leader
    here = actual.answers.get(desired.local)
    if actual.paused:
        return ()
    if leader in desired.silent and leader in desired.dead and desired.config.node_silence and _is_replaceable(actual):
        return release(f"{leader} is silent for a majority, and its commits wait for {' or '.join(heirs(actual))}", actual, desired)
    if STARTED in actual.files and leader == desired.local and not actual.postmaster and here and here.state in ("running", "unknown"):
        return step("wake", "patroni", "PostgreSQL has died, and Patroni has not noticed yet", desired, patience=RACE_SECONDS)
    return revive(actual, desired)


def revive(actual: Actual, desired: Desired) -> Plan:
    """Start a Patroni again that has died. A stop removes STARTED first."""
    if actual.pid or STARTED not in actual.files or not desired.restarts or not actual.stored.is_begun or stranger(actual, desired):
        return ()
    again = step("launch", "patroni", "Patroni has died, and OpenSVC runs this service here", desired)
    if actual.stored.leader == desired.local and not actual.postmaster and _is_replaceable(actual):
        # A Patroni that starts takes the CPU, and its REST port keeps the election waiting.
        wait = step("await", "leader", "the others elect first", desired, args=(("seconds", "0.8"),))
        return release("Patroni and PostgreSQL have both died on the leader", actual, desired) + wait + again
    return again


def _is_replaceable(actual: Actual) -> bool:
    return actual.stored.is_synchronous and bool(heirs(actual))


# FOLLOW: keep Patroni running, and its configuration equal to the keywords and the nodes.
#
# A member that is gone needs no step: its key expires, and Patroni drops its replication slots after ``grace``.

# Seconds between two checks of the WAL archive, while all is well and while not; and between two backups for a gap.
CHECK_SECONDS = 3600.0
RECHECK_SECONDS = 60.0
BACKUP_SECONDS = 900.0


def follow(actual: Actual, desired: Desired) -> Plan:
    """Return the next steps."""
    log = step("shorten", LOG, f"{desired.config.file(LOG)} is long", desired) if actual.long_log else ()
    if actual.paused or stranger(actual, desired):
        return log
    if PAUSED in actual.stored.raw and MOVING not in actual.stored.raw:
        return step("resume", "poolers", "a move has paused them, and was interrupted", desired)
    # An election in etcd would renew the ttl of a dead leader.
    why = "a failover is quickest with etcd's leader on a near node that leads no database"
    apart = step("move-etcd", actual.etcd_heir, why, desired) if actual.etcd_heir else ()
    admitted = admit(actual, desired) if STARTED in actual.files else ()
    return admitted or revive(actual, desired) or upkeep(actual, desired) or apart or log or _archive(actual, desired)


def _archive(actual: Actual, desired: Desired) -> Plan:
    """A replica archives nothing, so what a dead leader had not archived is missing. Only a later base backup makes up for it."""
    config = desired.config
    server = actual.server
    checked = actual.stored.checked
    here = actual.answers.get(desired.local)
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
