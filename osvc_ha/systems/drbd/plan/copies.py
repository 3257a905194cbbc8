"""How good each copy of the data is, what repairs one, and which peers cannot have newer data. Pure."""

from __future__ import annotations

from osvc_ha.systems.drbd.state import PRIMARY, RECEIVING, UP_TO_DATE, VERIFYING, Actual, Peer, PeerVolume, Resource

from .requirements import is_majority

# A peer whose disk is in one of these states cannot be promoted: it has no good data, and DRBD knows that.
HARMLESS_DISKS = frozenset({"Outdated", "Inconsistent", "Diskless", "Failed"})
RESUME = "run drbdadm resume-sync {res} on the node where it was paused"
DISK_WAYS = {
    "Diskless": "the disk is detached; check the kernel log for I/O errors, then run drbdadm attach {res}",
    "Failed": "the disk failed; replace it, then run drbdadm create-md {res} and drbdadm up {res}, and the peer resyncs it",
    "Inconsistent": "a resync did not finish, or never started; connect a peer that is UpToDate",
    "Outdated": "a peer continued without this node; connect that peer, which resyncs this one",
    "Consistent": (
        "a peer may have continued without this node; start that peer first, or, if it is lost for good with its last writes, "
        "run drbdadm primary --force {res} once, by hand"
    ),
    "DUnknown": "the disk state is unknown; see drbdadm status {res}",
}
ASKING = "DRBD is still asking the other nodes whether one continued without this one; start again in a moment"


def all_same(resource: Resource) -> bool:
    """All copies are identical and stay so: every disk is UpToDate, connected and Established. Diskless nodes have no copy."""
    good = bool(resource.copies) and is_good(resource)
    return good and all(peer.connected and bool(peer.volumes) and _is_established(peer) for peer in resource.copies)


def _is_established(peer: Peer) -> bool:
    return all(volume.disk == UP_TO_DATE and volume.replication == "Established" for volume in peer.volumes)


def is_good(resource: Resource) -> bool:
    """This node's own copy is UpToDate."""
    return bool(resource.volumes) and all(volume.disk == UP_TO_DATE for volume in resource.volumes)


def source(resource: Resource) -> Peer | None:
    """Return a connected peer whose disks are all UpToDate."""
    good = (peer for peer in resource.peers if peer.connected and peer.volumes)
    return next((peer for peer in good if all(volume.disk == UP_TO_DATE for volume in peer.volumes)), None)


def known_harmless(peer: Peer) -> bool:
    """It cannot have newer data: its disk is known to be Outdated or worse, or it is diskless by its configuration."""
    return peer.client or bool(peer.volumes) and all(volume.disk in HARMLESS_DISKS for volume in peer.volumes)


def proven(actual: Actual, resource: Resource, peer: Peer) -> bool:
    """It cannot have written while disconnected: a majority had fenced it from this very data, or this node has the quorum of DRBD 9."""
    return peer.name in actual.outdone or (
        _majority_here(actual) and bool(resource.volumes) and all(volume.quorum for volume in resource.volumes)
    )


def _majority_here(actual: Actual) -> bool:
    """Is the quorum that the kernel runs with one that only one group of nodes can have?"""
    quorums = [configured.quorum for configured in (actual.configured, actual.running) if configured is not None]
    copies = actual.configured.copies if actual.configured is not None else 0
    return actual.versions.nine and copies > 0 and all(is_majority(quorum, copies) for quorum in quorums)


def receiving(resource: Resource) -> tuple[tuple[Peer, PeerVolume], ...]:
    """Return the resyncs to this node."""
    return tuple((peer, volume) for peer in resource.peers for volume in peer.volumes if volume.replication in RECEIVING)


def is_asking(resource: Resource, disk: str, quorum: bool | None = None) -> bool:
    """When a Primary is lost, the survivors of DRBD 9 ask each other first, and are UpToDate or Outdated afterwards."""
    return disk == "Consistent" and (bool(quorum) or any(peer.connected for peer in resource.copies))


def disk_way(resource: Resource, disk: str, quorum: bool | None = None) -> str:
    """Return what makes a disk in this state UpToDate. quorum: of the volume, None when it is unknown."""
    words = ASKING if is_asking(resource, disk, quorum) else DISK_WAYS.get(disk, "see drbdadm status {res}")
    return words.format(res=resource.name)


def progress(peer: Peer, volume: PeerVolume) -> str:
    """Return ``resync from n2 43.8 % done, 12 s left``."""
    resync = "resync from" if volume.replication in RECEIVING else "resync to"
    what = "verify with" if volume.replication in VERIFYING else resync
    done = "" if volume.done is None else f" {volume.done:g} % done"
    left = "" if volume.left is None else f", {volume.left} s left"
    paused = ", paused" if volume.replication.startswith("Paused") else ""
    return f"{what} {peer.name}{done}{left}{paused}"


def state_of(actual: Actual, resource: Resource) -> str:
    """Return the disks of this node and of its peers, in one clause."""
    here = "/".join(volume.disk for volume in resource.volumes) or "without a disk"
    there = [f"{peer.name} {peer.connection} {'/'.join(volume.disk for volume in peer.volumes)}".strip() for peer in resource.peers]
    return f"{resource.name} is {here} on {actual.local}, {', '.join(there) or 'without a peer'}"


def tiebreaker_away(resource: Resource, peer: Peer) -> str:
    """A diskless node is not connected: no data is missing, but the next lost node may stop the writes."""
    away = f"{peer.name}, the diskless tiebreaker of {resource.name}, is not connected ({peer.connection})"
    return f"{away}, so the next lost node may stop all writes; run drbdadm adjust {resource.name} there"


# `drbdadm verify` and `drbdadm invalidate`, run by a person: when they are allowed, and what the result means.


def verify_refusal(actual: Actual) -> str:
    """Return why the copies cannot be compared now, or ""."""
    resource = actual.resource
    if resource is None:
        return f"the resource is not up on {actual.local}; run drbdadm up there first"
    if verifying(resource):
        return ""
    peer = source(resource)
    if not is_good(resource) or peer is None or any(volume.replication != "Established" for volume in peer.volumes):
        return f"{state_of(actual, resource)}; only copies that are connected and UpToDate can be compared"
    if actual.running is not None and not actual.running.net.get("verify-alg"):
        way = f"add `verify-alg crc32c;` to its net section, and run drbdadm adjust {resource.name} on both nodes"
        return f"{resource.name} has no verify-alg; {way}"
    return ""


def verifying(resource: Resource) -> bool:
    """Is a verify running?"""
    return any(volume.replication in VERIFYING for peer in resource.peers for volume in peer.volumes)


def sum_out_of_sync(resource: Resource) -> int:
    """Return the KiB known to be out of sync, over all volumes and peers."""
    return sum(volume.out_of_sync for peer in resource.peers for volume in peer.volumes)


def verify_result(actual: Actual) -> str:
    """Return the result after a verify, in one sentence; it begins with ``identical`` when the copies are."""
    resource = actual.resource
    assert resource is not None
    name = resource.name
    count = sum_out_of_sync(resource)
    if not count:
        return f"identical: both copies of {name} hold the same data"
    stale = next((peer.name for peer in resource.peers if peer.connected), "the peer") if resource.primary else actual.local
    found = f"{count} KiB of {name} differ; first look for a failing disk or memory on both nodes"
    if not resource.primary and not any(peer.role == PRIMARY for peer in resource.peers):
        return f"{found}; then, as no node is Primary, run osvc-ha drbd invalidate {name} --yes on the node with the wrong copy"
    return f"{found}; then, to copy these blocks from the Primary, run on {stale}: drbdadm disconnect {name} && drbdadm connect {name}"


def invalidate_refusal(actual: Actual) -> str:
    """Return why this node's copy may not be discarded, or "". It may only while another, complete copy is connected."""
    resource = actual.resource
    if resource is None:
        return f"the resource is not up on {actual.local}; run drbdadm up there first"
    if resource.primary:
        return f"{actual.local} is Primary of {resource.name}, so its copy is the one in use; stop the service first"
    if any(volume.disk in ("Diskless", "Failed") for volume in resource.volumes) or not resource.volumes:
        return f"{actual.local} has no disk attached for {resource.name}; run drbdadm attach {resource.name}"
    peer = source(resource)
    if peer is None:
        return f"{state_of(actual, resource)}; no UpToDate peer is connected, so the copy on {actual.local} may be the only one"
    if any(volume.replication != "Established" for volume in peer.volumes):
        return f"{peer.name} and {actual.local} are busy ({peer.volumes[0].replication}); wait until that is done"
    return ""
