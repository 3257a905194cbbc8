"""What an operator reads: warnings and facts of the resource, and for `osvc-ha drbd status` each problem with its way out. Pure."""

from __future__ import annotations

from osvc_ha.planner.types import Facts
from osvc_ha.systems.drbd.state import (
    CONNECTED,
    PRIMARY,
    RECEIVING,
    STANDALONE,
    UP_TO_DATE,
    VERIFYING,
    Actual,
    Desired,
    Peer,
    Resource,
    Volume,
)

from .copies import RESUME, disk_way, progress, receiving, tiebreaker_away
from .promote import fenced_notes, still_fenced
from .requirements import config_notes, config_refusal, doubt_refusal, protection_refusal
from .split_brain import split_refusal


def notes(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return warnings of the resource: what is wrong although there is nothing to do now."""
    resource = actual.resource
    found = _refusals(actual, desired)
    if resource is not None:
        found += _resource_notes(actual, resource)
    if desired.config.allow_promote_alone:
        found.append("allow_promote_alone is set, so a promotion may lose what a peer has written; unset it")
    return (*found, *config_notes(actual, desired))


def risks(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return why a copy is not current, or not in use."""
    return tuple(_resource_notes(actual, actual.resource)) if actual.resource else ()


def _refusals(actual: Actual, desired: Desired) -> list[str]:
    found = (doubt_refusal(actual, desired), config_refusal(actual, desired), protection_refusal(actual, desired))
    return [line for line in found if line]


def _resource_notes(actual: Actual, resource: Resource) -> list[str]:
    lines = []
    if resource.suspended:
        lines.append(f"all I/O of {resource.name} is frozen ({resource.suspended}) until the peer is back or fenced")
    for volume in resource.volumes:
        if volume.disk != UP_TO_DATE and not volume.client:
            lines.append(f"volume {volume.number} of {resource.name} on {actual.local} is {volume.disk}, not UpToDate")
        if volume.quorum is False:
            lines.append(f"volume {volume.number} of {resource.name} has no quorum")
    for peer in resource.peers:
        lines += _peer_notes(actual, resource, peer)
    lines += filter(None, [split_refusal(actual, resource)])
    lines += fenced_notes(actual, resource).values()
    return lines + _two_primaries(resource)


def _two_primaries(resource: Resource) -> list[str]:
    roles = [resource.role, *(peer.role for peer in resource.peers)]
    return [f"{resource.name} has two Primaries; stop the service on one of them now"] if roles.count(PRIMARY) > 1 else []


def _peer_notes(actual: Actual, resource: Resource, peer: Peer) -> list[str]:
    if peer.client:
        return [tiebreaker_away(resource, peer)] if not peer.connected else []
    if peer.connection == STANDALONE:
        why = actual.dropped or "disconnected by hand or by DRBD, see dmesg"
        return [f"{resource.name} is not connected to {peer.name} (StandAlone): {why}"]
    if not peer.connected:
        return [f"{resource.name} is not connected to {peer.name} ({peer.connection}), so nothing is replicated there"]
    return [
        f"{progress(peer, volume)}: {peer.name} is {volume.disk} until then"
        if volume.replication not in ("Off", "Established")
        else f"{resource.name} is not replicated to {peer.name}, whose disk is {volume.disk}"
        for volume in peer.volumes
        if volume.disk != UP_TO_DATE
    ]


def facts(actual: Actual, desired: Desired) -> Facts:
    """Return the role, disks, each peer, and what protects against a split brain."""
    resource = actual.resource
    configured = actual.configured
    if resource is None:
        return (("role", "not in the kernel"),)
    found = [("role", resource.role)]
    for volume in resource.volumes:
        disk = "without a disk" if volume.client else volume.disk
        found.append((f"volume {volume.number}", f"/dev/drbd{volume.minor} {disk}, {volume.size} KiB"))
    for peer in resource.peers:
        found.append((peer.name, _peer_fact(peer)))
    if configured is not None:
        kept = f"quorum {configured.quorum}" if configured.quorum != "off" else f"fencing {configured.fencing}"
        found.append(("protection", kept))
    return tuple(found)


def _peer_fact(peer: Peer) -> str:
    if not peer.connected:
        return peer.connection
    disks = "without a disk" if peer.client else " ".join(volume.disk for volume in peer.volumes) or "no volume"
    running = [progress(peer, volume) for volume in peer.volumes if volume.done is not None]
    return ", ".join((f"{peer.connection} {peer.role} {disks}", *running))


def wrong(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """For `osvc-ha drbd status`: each problem with its way out, the worst first; nothing while all is well."""
    resource = actual.resource
    files = _refusals(actual, desired)
    if resource is None:
        name = desired.config.res
        return (*files, f"{name} is not up on {actual.local}; start its service (or the standby of it), or run drbdadm up {name}")
    return (*_problems(actual, resource), *files, *config_notes(actual, desired))


def _problems(actual: Actual, resource: Resource) -> list[str]:
    lines = []
    if resource.suspended:
        why = f"all I/O of {resource.name} is frozen ({resource.suspended}) until the fence-peer handler allows this node to continue"
        lines.append(f"{why}; start the peer; if that was promoted, see docs/operations-drbd.md, `A Primary that stands still`")
    lines += _two_primaries(resource)
    lines += filter(None, [split_refusal(actual, resource)])
    kept = fenced_notes(actual, resource)
    lines += kept.values()
    if actual.local in actual.fenced and actual.local not in kept:
        lines.append(f"{still_fenced(actual.local, resource.name)}; connect it to the node that continued")
    for volume in resource.volumes:
        if volume.quorum is False:
            lines.append(f"volume {volume.number} of {resource.name} has no quorum; start the other nodes")
        if volume.disk != UP_TO_DATE and not volume.client:
            lines.append(_disk_problem(actual, resource, volume))
    for peer in resource.peers:
        lines += _peer_problems(actual, resource, peer)
    return lines


def _disk_problem(actual: Actual, resource: Resource, volume: Volume) -> str:
    where = f"volume {volume.number} of {resource.name} on {actual.local} is {volume.disk}"
    running = [progress(peer, other) for peer, other in receiving(resource) if other.number == volume.number]
    if running:
        return f"{where}: {running[0]}; {_patience(running[0], resource.name)}"
    return f"{where}: {disk_way(resource, volume.disk, volume.quorum)}"


def _patience(state: str, name: str) -> str:
    return RESUME.format(res=name) if "paused" in state else "wait for it"


def _peer_problems(actual: Actual, resource: Resource, peer: Peer) -> list[str]:
    name = resource.name
    if peer.client:
        return [tiebreaker_away(resource, peer)] if not peer.connected else []
    if peer.connection == STANDALONE and actual.dropped:
        way = f"osvc-ha drbd resolve {name} --keep NODE shows both copies, and decides whose data stays"
        return [f"{name} is not connected to {peer.name} (StandAlone): {actual.dropped}; {way}"]
    if peer.connection == STANDALONE:
        return [f"{name} is not connected to {peer.name} (StandAlone); run drbdadm connect {name}, which discards nothing"]
    if peer.connection != CONNECTED:
        ways = f"start {peer.name}, repair the link, or run drbdadm connect {name} there if it is StandAlone"
        return [f"{name} is not connected to {peer.name} ({peer.connection}); {ways}"]
    lines = []
    for volume in peer.volumes:
        if volume.replication not in ("Off", "Established") and volume.replication not in RECEIVING | VERIFYING:
            state = progress(peer, volume)
            lines.append(f"the disk of {peer.name} is {volume.disk}: {state}; {_patience(state, name)}")
        elif volume.disk != UP_TO_DATE and volume.replication not in RECEIVING:
            lines.append(
                f"{name} is not replicated to {peer.name}, whose disk is {volume.disk}; on {peer.name}: {disk_way(resource, volume.disk)}"
            )
        elif volume.out_of_sync and volume.replication == "Established":
            lines.append(f"a verify found {volume.out_of_sync} KiB that differ from {peer.name}; run osvc-ha drbd verify {name}")
    return lines
