"""STOP ends the process, and the member stays one. UNPROVISION also leaves the cluster, and removes the files. Pure."""

from __future__ import annotations

from typing import Optional

from osvc_ha.planner.types import Step
from osvc_ha.systems.etcd.state import Actual, Desired

from .steps import change, own_member, resolve, step, stranger


def stop(actual: Actual, desired: Desired) -> Optional[Step]:
    """A leader that gets SIGTERM hands over by itself."""
    return step("end", "etcd", "OpenSVC stops etcd on this node", desired) if actual.pid else None


def unprovision(actual: Actual, desired: Desired) -> Optional[Step]:
    """The data goes only when the others have a majority without it, or all go."""
    if actual.has_data and not desired.last and not stranger(actual, desired):
        own = own_member(actual, desired)
        if not actual.members:
            why = "the other members have no majority, so this node's data may be needed; start them, or purge the whole service"
            return step("wait", "majority", why, desired, desired.config.election_timeout / 200)
        if own is not None:
            voters = [one for one in actual.members if one != own and not one.learner]
            there = [one for one in voters if one not in actual.silent]
            if 2 * len(there) <= len(voters):
                return resolve(f"only {len(there)} of the {len(voters)} other members answer, which is no majority; start them", desired)
            return change("remove", own, f"{desired.local} is unprovisioned, and leaves the cluster", actual, desired)
    return stop(actual, desired) or (step("tidy", "files", "the service is unprovisioned", desired) if actual.has_files else None)
