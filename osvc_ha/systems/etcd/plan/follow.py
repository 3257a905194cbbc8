"""FOLLOW: snapshots on every node; beside the leader, members that are gone, and the size of the database. Pure."""

from __future__ import annotations

from typing import Optional

from osvc_ha.planner.types import Step
from osvc_ha.systems.etcd.config import LOG
from osvc_ha.systems.etcd.state import CHANGE, DAILY, MB, Actual, Desired

from .steps import change, is_ours, own_member, step, stranger

DAY = 86400.0
# Shares of the quota: from here on the status warns; and less than this is not worth a defragmentation.
FULL, WASTE = 0.7, 0.05


def follow(actual: Actual, desired: Desired) -> Optional[Step]:
    """The next step."""
    if actual.long_log:
        return step("shorten", LOG, f"{desired.config.file(LOG)} is long", desired)
    own = own_member(actual, desired)
    if own is None or own.learner or desired.local not in actual.answers or stranger(actual, desired):
        return None
    if not any(DAILY in name and 0 <= age < DAY for name, age in actual.snapshots.items()):
        return step("snapshot", DAILY, "this node has no snapshot of the last 24 hours", desired, at=desired.url(desired.local))
    if actual.leader != desired.local or not desired.majority:
        return None
    for one in actual.silent:
        if is_ours(one, desired) and one.node not in desired.scope:
            return change("remove", one, f"{one.node} is no node of the service any more", actual, desired)
    return None if actual.silent else _space(actual, desired) or _reclaim(actual, desired)


def _space(actual: Actual, desired: Desired) -> Optional[Step]:
    """A member serves nobody while it is defragmented. So all have to answer, and a leader hands over first."""
    quota, here = desired.config.quota_mb * MB, desired.url(desired.local)
    wasteful = [node for node, one in actual.answers.items() if one.size - one.used > max(WASTE * quota, min(one.used, quota - one.size))]
    heirs = [one for one in actual.members if not one.learner and one.node != desired.local]
    if wasteful == [desired.local] and heirs:
        why = f"{desired.local} leads, and has to be defragmented"
        return step("move-leader", heirs[0].node, why, desired, at=here, id=heirs[0].id)
    if wasteful:
        node = min(wasteful, key=lambda one: one == desired.local)
        why = f"the database on {node} uses {actual.answers[node].used // MB} of its {actual.answers[node].size // MB} MB"
        return step("defragment", node, why, desired, at=desired.url(node))
    if "NOSPACE" in actual.alarms and all(one.size < FULL * quota for one in actual.answers.values()):
        return step("disarm", "NOSPACE", "every member has space again", desired, 2.0, at=here)
    return None


def _reclaim(actual: Actual, desired: Desired) -> Optional[Step]:
    """A full etcd refuses writes until old revisions go, and counts its free pages only at a write. So its sizes prove nothing.

    This is tried once for each revision. The snapshot remembers that, and keeps the old revisions.
    """
    revision = actual.answers[desired.local].revision
    kind = f"{CHANGE}-full{revision}"
    if "NOSPACE" not in actual.alarms or any(name.endswith(f"{kind}.db") for name in actual.snapshots):
        return None
    why = "etcd is full; save a snapshot, drop all old revisions, and defragment each member"
    return step("reclaim", kind, why, desired, at=desired.url(desired.local), revision=str(revision), nodes=" ".join(actual.answers))
