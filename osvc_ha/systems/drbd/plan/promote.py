"""May this node become Primary now? Asked when a start is planned, and again right before ``primary``. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

from osvc_ha.planner.types import Step
from osvc_ha.systems.drbd.state import CONNECTED, PRIMARY, STANDALONE, UP_TO_DATE, Actual, Desired, Peer, Resource

from .copies import RESUME, all_same, disk_way, is_asking, known_harmless, progress, proven, receiving
from .requirements import doubt_refusal
from .split_brain import split_refusal

PASSING = frozenset({"Attaching", "Negotiating", "Detaching"})


class Kind(Enum):
    """READY now; CONNECTING: wait for peers; SYNCING: wait for a resync; REFUSED: waiting does not help."""

    READY = "ready"
    CONNECTING = "connecting"
    SYNCING = "syncing"
    REFUSED = "refused"


@dataclass(frozen=True)
class Outlook:
    """``why`` it is not READY, in one sentence with the way out. brief: a resync that takes no longer than connecting."""

    kind: Kind
    why: str = ""
    brief: bool = False


def outlook(actual: Actual, desired: Desired) -> Outlook:
    """Return the first rule that objects. Those that waiting cannot satisfy come first."""
    resource = actual.resource
    if resource is None:
        return Outlook(Kind.CONNECTING, f"{desired.config.res} is not up on {actual.local}")
    split = _split(actual, desired, resource)
    final = (
        doubt_refusal(actual, desired)
        or _peers_refusal(actual, desired, resource)
        or (split.why if split and split.kind is Kind.REFUSED else "")
        or _local_refusal(actual, resource)
    )
    if final:
        return Outlook(Kind.REFUSED, final)
    return (
        split
        or _disks(actual, desired, resource)
        or _dead_writer(desired, resource)
        or _unfinished_resync(actual, desired, resource)
        or _disconnected(actual, desired, resource)
        or Outlook(Kind.READY)
    )


def _peers_refusal(actual: Actual, desired: Desired, resource: Resource) -> str:
    writers = [peer.name for peer in resource.peers if peer.role == PRIMARY and not _is_dead(desired, peer)]
    if writers:
        return f"{' '.join(writers)} is Primary of {resource.name}; stop the service there first"
    alone = [peer.name for peer in resource.copies if peer.connection == STANDALONE]
    if alone and actual.dropped:
        way = f"osvc-ha drbd resolve {resource.name} --keep NODE decides whose data stays"
        return f"{resource.name} is not connected to {' '.join(alone)} (StandAlone): {actual.dropped}; {way}"
    return ""


def _split(actual: Actual, desired: Desired, resource: Resource) -> Outlook | None:
    """The mark of a split brain. One that our own connect has left does not refuse yet: the peer is alive, and connects any moment."""
    why = split_refusal(actual, resource, desired.config.allow_promote_alone)
    if not why or actual.split is None:
        return None
    coming = any(peer.name in desired.alive and peer.connection not in (STANDALONE, CONNECTED) for peer in resource.peers)
    return Outlook(Kind.CONNECTING if coming and not actual.split.known else Kind.REFUSED, why)


def _is_dead(desired: Desired, peer: Peer) -> bool:
    """Most nodes report it dead, this one included."""
    return peer.name in desired.cluster and peer.name not in desired.alive and desired.majority


def _local_refusal(actual: Actual, resource: Resource) -> str:
    kept = fenced_notes(actual, resource)
    if actual.local in kept:
        return kept[actual.local]
    if actual.local in actual.fenced:
        return f"{still_fenced(actual.local, resource.name)}; connect it to the node that continued, which resyncs it"
    if not resource.volumes:
        return f"{resource.name} has no volume on {actual.local}; run drbdadm up {resource.name}"
    lost = [str(volume.number) for volume in resource.volumes if volume.quorum is False]
    if lost:
        return f"volume {' '.join(lost)} of {resource.name} has no quorum; start the other nodes"
    return ""


def still_fenced(node: str, res: str) -> str:
    """Describe the fence of a node that may have old data."""
    return f"{node} was fenced from {res} and not resynced since, so its data is old"


def fenced_notes(actual: Actual, resource: Resource) -> dict[str, str]:
    """Return the nodes that are recorded as fenced (fence_peer.py, 3) although all copies are identical: a sentence for each, with the way
    out.

    The handler had answered 7, but the peer was back by then, or the promotion failed. Such a record is reported, never removed
    automatically: a majority that has just lost this node may have written the same record again a moment ago.
    """
    names = {actual.local, *(peer.name for peer in resource.peers)} & set(actual.fenced) if all_same(resource) else set()
    why = f"is still recorded as fenced from {resource.name}, although all copies are UpToDate"
    return {name: f"{name} {why}; run osvc-ha drbd unfence {resource.name} {name}" for name in sorted(names)}


def _disks(actual: Actual, desired: Desired, resource: Resource) -> Outlook | None:
    bad = [volume for volume in resource.volumes if volume.disk != UP_TO_DATE and not volume.client]
    if not bad:
        return _without_disk(actual, resource)
    worst = next((volume for volume in bad if volume.disk not in PASSING), bad[0])
    where = f"volume {worst.number} of {resource.name} on {actual.local} is {worst.disk}"
    running = receiving(resource)
    if running:
        state = ", ".join(progress(peer, volume) for peer, volume in running)
        if any(volume.replication.startswith("Paused") for _, volume in running):
            return Outlook(Kind.REFUSED, f"{where}: {state}; {RESUME.format(res=resource.name)}")
        # After the loss of a Primary, DRBD 9 resyncs its last writes among the survivors, which takes no longer than connecting.
        brief = actual.versions.nine and all((volume.left or 0) <= desired.config.connect_timeout for _, volume in running)
        return Outlook(Kind.SYNCING, f"{where}: {state}; start again when it is done, or set wait_sync so that start waits", brief)
    if worst.disk in PASSING:
        return Outlook(Kind.CONNECTING, f"{where} still")
    why = f"{where}: {disk_way(resource, worst.disk, worst.quorum)}"
    if is_asking(resource, worst.disk, worst.quorum):
        return Outlook(Kind.CONNECTING, why)
    # A peer repairs these states, so one that may still connect is worth the wait.
    curable = worst.disk in ("Outdated", "Consistent", "Inconsistent")
    coming = any(peer.connection not in (STANDALONE, CONNECTED) and peer.name in desired.alive for peer in resource.peers)
    return Outlook(Kind.CONNECTING if curable and coming else Kind.REFUSED, why)


def _without_disk(actual: Actual, resource: Resource) -> Outlook | None:
    """A diskless node (DRBD 9) writes to the disks of others, so one of them has to be connected and UpToDate."""
    for number in (volume.number for volume in resource.volumes if volume.client):
        if not any(
            peer.connected and volume.number == number and volume.disk == UP_TO_DATE for peer in resource.copies for volume in peer.volumes
        ):
            names = " or ".join(peer.name for peer in resource.copies)
            why = f"{actual.local} has no disk for volume {number} of {resource.name}, and no peer that is UpToDate is connected"
            return Outlook(Kind.CONNECTING, f"{why}; start {names}, or start the service there")
    return None


def _dead_writer(desired: Desired, resource: Resource) -> Outlook | None:
    """The cluster may notice a dead node before DRBD's own time-out does."""
    names = " ".join(peer.name for peer in resource.peers if peer.role == PRIMARY)
    if not names:
        return None
    why = f"most nodes report {names} dead, but DRBD still sees it as Primary of {resource.name}"
    return Outlook(Kind.CONNECTING, f"{why}; stop the service there, or set connect_timeout longer than DRBD's timeout and ping-timeout")


def _unfinished_resync(actual: Actual, desired: Desired, resource: Resource) -> Outlook | None:
    """The mark outlives the resync if DRBD's handler was killed. It counts until all copies are seen to be identical."""
    if not actual.resyncing or all_same(resource):
        return None
    numbers = " ".join(str(number) for number in actual.resyncing)
    what = f"a resync of volume {numbers} of {resource.name} on {actual.local} started, and its end was not reported"
    files = " ".join(f"{desired.config.runtime_dir}/{resource.name}.resync-{number}" for number in actual.resyncing)
    return Outlook(Kind.REFUSED, f"{what}; connect the node it came from, or, if the data is known to be good, remove {files}")


def _disconnected(actual: Actual, desired: Desired, resource: Resource) -> Outlook | None:
    """A peer that is not connected may be writing, or may have newer data."""
    if desired.config.allow_promote_alone:
        return _overridden(actual, desired, resource)
    for peer in resource.peers:
        if peer.connected or known_harmless(peer):
            continue
        if peer.name not in desired.cluster:
            stranger = f"{peer.name}, a peer of {resource.name}, is not a node of the cluster, so it may be writing"
            return Outlook(Kind.REFUSED, f"{stranger}; name its `on` section in the .res like its node")
        if peer.name in desired.alive:
            why = f"{peer.name} is alive but not connected ({peer.connection}), so it may have newer data of {resource.name}"
            # `primary` has DRBD ask the peer over another path: 8.4 by its fence-peer handler, 9 by its quorum.
            hand = f"stop the service there and run drbdadm primary {resource.name} here, by hand"
            return Outlook(Kind.CONNECTING, f"{why}; repair the link between them, or {hand}")
        if not desired.majority:
            why = f"{peer.name} is not connected, and {actual.local} sees only {len(desired.alive)} of {len(desired.cluster)} nodes"
            return Outlook(Kind.REFUSED, f"{why}, no majority, so the others may be writing {resource.name}; start them")
        if peer.connection == STANDALONE and not proven(actual, resource, peer):
            why = f"{resource.name} is not connected to {peer.name} (StandAlone) for an unknown reason, which may be a split brain"
            way = f"start {peer.name} and run drbdadm connect {resource.name}, which discards nothing"
            lost = f"osvc-ha drbd resolve {resource.name} --keep {actual.local}"
            return Outlook(Kind.REFUSED, f"{why}; {way}, or, if {peer.name} is lost for good, run {lost}")
    return None


def _overridden(actual: Actual, desired: Desired, resource: Resource) -> Outlook | None:
    """allow_promote_alone overrides our rules, not the fence-peer handler that 8.4 asks besides."""
    asks = not actual.versions.nine and actual.configured is not None and actual.configured.fencing != "dont-care"
    for peer in resource.peers if asks else ():
        answered = peer.name in desired.cluster and (peer.name in desired.alive or desired.majority)
        if not (peer.connected or known_harmless(peer) or answered):
            why = f"allow_promote_alone has no effect: the fence-peer handler of {resource.name} allows no writes without a majority"
            hand = f"drbdadm disk-options --fencing=dont-care {resource.name} && drbdadm primary {resource.name}"
            return Outlook(Kind.REFUSED, f"{why}; if {peer.name} is lost for good with its last writes, run by hand: {hand}")
    return None


def deciding(do: str, why: str, desired: Desired) -> Step:
    """Return a step that decides again when it is done: ``desired`` is its context.

    Its arguments are for scripts that read ``osvc-ha plan --format json``. osvc_ha itself does not read them.
    """
    args = (
        ("local", desired.local),
        ("nodes", " ".join(desired.nodes)),
        ("alive", " ".join(desired.alive)),
        ("cluster", " ".join(desired.cluster)),
        ("majority", str(desired.majority).lower()),
        ("unused", " ".join(desired.unused)),
    )
    return Step(do, desired.config.res, why, args, context=desired)


def resolve(desired: Desired, why: str) -> Step:
    """Return a step that guard refuses, because only a person can go on. Its sentence is the status line."""
    return Step("resolve", desired.config.res, why)
