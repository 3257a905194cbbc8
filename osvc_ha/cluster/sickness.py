"""When a node is sick, and what it gives to the others. Pure: the caller gives the time. docs/runbooks.md describes it.

A node falls sick at one mark, and counts as healthy, also as an heir, only at twice that. So nothing moves back and forth, and disks that
fill together move nothing.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Mapping, Sequence
from enum import Enum
from typing import NamedTuple

from osvc_ha.cluster.reasons import has_containers
from osvc_ha.cluster.retries import STOP_FAILED
from osvc_ha.cluster.types import Cluster, Instance, Object

MB = 2**20
# A disk is full when less than this share is left, and also less than these amounts.
LEAST_SHARE = 0.02
LEAST_BYTES = 512 * MB
LEAST_INODES = 2000
# A segment of PostgreSQL's WAL.
EXHAUSTED_BYTES = 16 * MB
EXHAUSTED_INODES = 16
SICK_SECONDS = 2.0
HEALTHY_SECONDS = 15.0
# How long a service may stay after the first order to move it, before a reboot ends it. On a full disk a later try may succeed.
READ_ONLY_SECONDS = 10.0
EXHAUSTED_SECONDS = 60.0


class Kind(Enum):
    """What is wrong. EXHAUSTED: the disk is so full that a store cannot even change its role."""

    FULL = "full"
    EXHAUSTED = "exhausted"
    READ_ONLY = "read-only"
    NO_RULES = "no rules"


class Fault(NamedTuple):
    """Holds one reason for which a node is sick. remedy: a command for that node. point: the mount point, for a disk."""

    kind: Kind
    why: str
    remedy: str
    point: str | None = None


LOST_RULES = Fault(
    Kind.NO_RULES,
    "Docker's firewall rules are gone, so its containers have no way out, and those with a port do not start",
    "systemctl restart docker",
)


class Disk(NamedTuple):
    """Describes a file system. free, free_inodes: what an account other than root may take. inodes: 0 where it has no fixed number."""

    point: str
    size: int
    free: int
    inodes: int
    free_inodes: int
    is_read_only: bool = False


class Condition(NamedTuple):
    """Holds a node's verdict on itself. faults: of the last check. doubted_at: since when the checks contradict the verdict."""

    is_sick: bool = False
    faults: tuple[Fault, ...] = ()
    doubted_at: float | None = None


class Handover(NamedTuple):
    """Says what a sick node does. moves: failover service -> its next node. heirs: flex service -> the members that may lead it.

    holds: the agent is to start nothing on this node.
    """

    moves: Mapping[str, str] = {}
    heirs: Mapping[str, tuple[str, ...]] = {}
    holds: bool = False


def judge_disk(disk: Disk, strictly: bool) -> Fault | None:
    """Return what is wrong with a disk. strictly: for a node that is sick, or that is to take over."""
    point = shlex.quote(disk.point)
    if disk.is_read_only:
        return Fault(Kind.READ_ONLY, f"the disk {disk.point} is read-only", "dmesg --level=err,crit", disk.point)
    factor = 2 if strictly else 1
    if disk.free < factor * min(LEAST_SHARE * disk.size, LEAST_BYTES):
        kind = Kind.EXHAUSTED if disk.free < EXHAUSTED_BYTES else Kind.FULL
        return Fault(kind, f"the disk {disk.point} is full ({disk.free // MB} MB are left)", f"du -xh -d 2 {point}", disk.point)
    if disk.free_inodes < factor * min(LEAST_SHARE * disk.inodes, LEAST_INODES):
        kind = Kind.EXHAUSTED if disk.free_inodes < EXHAUSTED_INODES else Kind.FULL
        why = f"the disk {disk.point} is full (it takes {disk.free_inodes} more files)"
        return Fault(kind, why, f"du -x --inodes -d 3 {point}", disk.point)
    return None


def follow_condition(before: Condition, faults: Sequence[Fault], now: float) -> Condition:
    """Return the verdict after another check. It changes only when the checks have contradicted it for a while."""
    if bool(faults) == before.is_sick:
        return Condition(before.is_sick, tuple(faults))
    since = now if before.doubted_at is None else before.doubted_at
    if now - since < (HEALTHY_SECONDS if before.is_sick else SICK_SECONDS):
        return Condition(before.is_sick, tuple(faults), since)
    return Condition(not before.is_sick, tuple(faults))


def plan_handover(cluster: Cluster, faults: Collection[Fault], healthy: Collection[str], is_frozen: bool) -> Handover:
    """Return what this node gives away. healthy: the peers that have just said so. is_frozen: a person has frozen this node."""
    if not faults or not cluster.has_majority():
        return Handover()
    peers = [node for node in cluster.alive() if node in healthy and node != cluster.local]
    # The stores use the node's own network.
    has_sick_disk = any(fault.kind is not Kind.NO_RULES for fault in faults)
    moves: dict[str, str] = {}
    heirs: dict[str, tuple[str, ...]] = {}
    # Otherwise the stores need this node's members for their majority, and only an agent that is not held restarts those.
    holds = 2 * len(peers) > len(cluster.nodes)
    for path, service in sorted(cluster.objects_here().items()):
        own = service.instances.get(cluster.local)
        if own is None or own.frozen or own.provisioned is False:
            continue
        if service.topology == "flex":
            members = tuple(node for node in cluster.staying(path) if node in peers)
            if members and own.up and has_sick_disk:
                heirs[path] = members
        elif service.orchestrate == "ha":
            heir = next((node for node in cluster.standbys(path) if node in peers), None)
            is_movable = is_in_the_way(own) and own.state in ("idle", STOP_FAILED) and not service.is_ordered and not is_frozen
            if heir and is_movable and (has_sick_disk or has_containers(service.config)):
                moves[path] = heir
            holds = holds and any(_can_run(service, node, cluster) for node in peers)
    return Handover(moves, heirs, holds)


def is_in_the_way(instance: Instance) -> bool:
    """Does an instance keep the other nodes from starting its failover service?"""
    return instance.up or instance.state == STOP_FAILED


def _can_run(service: Object, node: str, cluster: Cluster) -> bool:
    """Does the service run on that node, or could the agent start it there?"""
    instance = service.instances.get(node)
    if instance is None or instance.state.endswith("failed"):
        return False
    return instance.up or (bool(instance.provisioned) and not instance.barred and not cluster.node(node).frozen)


def find_stuck_service(cluster: Cluster, faults: Collection[Fault], waits: Mapping[str, float]) -> str | None:
    """Return a service that the disk keeps the agent from stopping. waits: service -> the seconds since its move was first ordered."""
    kinds = {fault.kind for fault in faults}
    for path, waited in sorted(waits.items()):
        own = cluster.object(path).instances[cluster.local]
        if own.frozen or not is_in_the_way(own):
            continue
        if Kind.READ_ONLY in kinds and own.state != "stopping" and waited >= READ_ONLY_SECONDS:
            return path
        if Kind.EXHAUSTED in kinds and own.state == STOP_FAILED and waited >= EXHAUSTED_SECONDS:
            return path
    return None
