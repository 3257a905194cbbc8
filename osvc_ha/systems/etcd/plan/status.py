"""What the status says beside the steps of a start. Pure."""

from __future__ import annotations

from typing import Tuple

from osvc_ha.planner.measures import Group, Measures
from osvc_ha.planner.types import Facts
from osvc_ha.systems.etcd.state import MB, Actual, Desired, options

from .follow import FULL


def notes(actual: Actual, desired: Desired) -> Tuple[str, ...]:
    """Warnings of a member that runs."""
    if not actual.pid or not desired.scope:
        return ()
    quota = desired.config.quota_mb
    found = [f"the member {one.node} does not answer" for one in actual.silent]
    size = max((one.size for one in actual.answers.values()), default=0)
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
    """Members, leader, size and alarms."""
    here = actual.answers.get(desired.local)
    if here is None or not actual.pid:
        return ()
    return (
        ("leader", actual.leader or "none"),
        ("members", " ".join(sorted(one.node + " (learner)" * one.learner for one in actual.members)) or "unknown"),
        ("database", f"{here.size / MB:.1f} of {desired.config.quota_mb} MB"),
        ("alarms", " ".join(actual.alarms) or "none"),
    )


def group(actual: Actual, desired: Desired) -> Group:
    """Who leads, and who follows."""
    healthy = sum(bool(one.leader) for one in actual.answers.values())
    return Group(actual.leader, bool(actual.leader), len(desired.scope), healthy, url=",".join(map(desired.url, desired.addresses)))


def measures(actual: Actual, desired: Desired) -> Measures:
    """The group in numbers."""
    return group(actual, desired).measures(desired.local)
