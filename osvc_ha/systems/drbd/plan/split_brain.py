"""Split brain: what its mark forbids, and how a person makes one node a copy of the other again. Pure.

Theory. When two nodes meet, DRBD decides the direction of a resync by their generation identifiers. ``--discard-my-data`` counts only
where these show a split brain. Where they say that the victim is ahead, DRBD would make the victim the *source*, and overwrite the copy
that was to be kept. This happens: a Primary that loses its peer while it still takes it for Inconsistent makes no new generation ("I shall
become SyncTarget, but I am primary!"). There the victim is invalidated first, because an Inconsistent disk is never a source
(drbd_sync_handshake). So the identifiers of both nodes must be known before anything is discarded; and only the victim's data is ever
discarded, on the victim, by a person.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

from osvc_ha.planner.types import Plan, Step
from osvc_ha.systems.drbd.state import CONNECTED, RECEIVING, SENDING, STANDALONE, UP_TO_DATE, Actual, Peer, Resource, Split
from osvc_ha.systems.drbd.state.holders import sentence
from osvc_ha.systems.drbd.state.metadata import Generations, Superblock, Verdict, compare

from .copies import is_good, known_harmless, proven
from .requirements import HARMLESS


def split_refusal(actual: Actual, resource: Resource, alone: bool = False) -> str:
    """Return why the mark of a split brain forbids a promotion, or "".

    It no longer does once the two have met, because DRBD has compared them.
    alone: allow_promote_alone is set, so only a split brain that is known counts, not a peer that has just not been met.
    """
    mark = actual.split
    if mark is None or (alone and not mark.known):
        return ""
    named = [peer for peer in resource.copies if peer.name == mark.peer] or list(resource.copies)
    harmless = {peer.name for peer in named if not mark.known and (known_harmless(peer) or proven(actual, resource, peer))}
    apart = [peer.name for peer in named if not _met(peer) and peer.name not in harmless]
    return marked(mark, resource.name, f"connect {' '.join(apart)}, or run") if apart else ""


def marked(mark: Split, name: str, way: str) -> str:
    """Return the mark as a sentence. way: what to do before a person decides whose data stays."""
    since = f" since {mark.at}" if mark.at else ""
    if mark.known:
        what = f"{name} is marked as a split brain{since}"
    else:
        what = f"{name} was StandAlone for an unknown reason, and has not met its peer{since}"
    return f"{what}, so both nodes may have written while disconnected; {way} osvc-ha drbd resolve {name} --keep NODE"


def _met(peer: Peer) -> bool:
    """It is connected, and its data is identical to ours or a resync makes it so: DRBD has compared the two."""
    return (
        peer.connected
        and bool(peer.volumes)
        and all(volume.disk == UP_TO_DATE or volume.replication in SENDING | RECEIVING for volume in peer.volumes)
    )


@dataclass(frozen=True)
class Side:
    """One node's copy; of the other node, as far as it answered, else ``trouble``. Tuples are by volume, None where unknown.

    out_of_sync: KiB that differ from the other node, as this one knows it.
    """

    node: str
    role: str = ""
    connection: str = ""
    disks: tuple[str, ...] = ()
    generations: tuple[Generations | None, ...] = ()
    superblocks: tuple[Superblock, ...] = ()
    out_of_sync: int | None = None
    trouble: str = ""


class Way(Enum):
    """How the victim becomes a copy again."""

    CONNECT = "connect"
    DISCARD = "discard"
    INVALIDATE = "invalidate"


@dataclass(frozen=True)
class Opinion:
    """The way, and the reason for it in one sentence; or why there is none (``way`` None)."""

    way: Way | None
    why: str


def opinion(victim: Side, keep: Side) -> Opinion:
    """Judge a split brain by the generation identifiers of both nodes. The worst volume decides."""
    if not victim.generations or not keep.generations or None in (*victim.generations, *keep.generations):
        unknown = keep if not keep.generations or None in keep.generations else victim
        because = f" ({unknown.trouble})" if unknown.trouble else ""
        what = f"the generation identifiers of {unknown.node} are unknown{because}, and they decide the direction of the resync"
        return Opinion(None, f"{what}; run `drbdadm get-gi RES` on {unknown.node} and pass its output by --peer-gi, once for each volume")
    if len(victim.generations) != len(keep.generations):
        counts = f"{victim.node} has {len(victim.generations)} volumes, {keep.node} has {len(keep.generations)}"
        return Opinion(None, f"{counts}; correct the .res first")
    found = {compare(goes, stays) for goes, stays in zip(victim.generations, keep.generations) if goes and stays}
    if Verdict.UNRELATED in found:
        return Opinion(None, f"the disks of {victim.node} and {keep.node} were never copies of each other; check `disk` on both nodes")
    if Verdict.AHEAD in found:
        ahead = f"DRBD takes {victim.node} for newer than {keep.node} and would overwrite {keep.node}"
        return Opinion(Way.INVALIDATE, f"{ahead}, so {victim.node} is invalidated first: a full resync")
    if Verdict.SPLIT in found:
        return Opinion(Way.DISCARD, f"both nodes wrote while disconnected; what only {victim.node} has is discarded")
    if Verdict.BEHIND in found:
        return Opinion(Way.CONNECT, f"{keep.node} has everything that {victim.node} has, so a plain connect resyncs {victim.node}")
    if victim.out_of_sync or keep.out_of_sync:
        same = "both nodes have the same generation but different data, which DRBD would not repair"
        return Opinion(Way.INVALIDATE, f"{same}, so {victim.node} gets a full resync")
    return Opinion(Way.CONNECT, "both nodes have the same generation and nothing is out of sync: a plain connect discards nothing")


def refusal(actual: Actual, victim: Side, keep: Side) -> str:
    """Return why nothing may be discarded now, in one sentence with the way out, or ""."""
    resource = actual.resource
    if resource is None:
        return f"the resource is not up on {actual.local}; run drbdadm up there first"
    name = resource.name
    wrong = _state_refusal(actual, resource, keep)
    if wrong:
        return wrong
    policies = {key: actual.running.net[key] for key in HARMLESS if actual.running and key in actual.running.net}
    bad = [f"{key} {value}" for key, value in policies.items() if value not in HARMLESS[key]]
    if bad:
        return (
            f"with {' '.join(bad)}, DRBD itself would choose whose data stays; set disconnect, then run drbdadm adjust {name} on both nodes"
        )
    peer = peer_of(resource, keep.node)
    if peer is not None and STANDALONE not in (peer.connection, keep.connection):
        what = f"{name} is not StandAlone on {actual.local} ({peer.connection}), nor as far as is known on {keep.node}"
        return f"{what}, so DRBD has found no split brain yet; repair the link between them first"
    return ""


def _state_refusal(actual: Actual, resource: Resource, keep: Side) -> str:
    name = resource.name
    if resource.suspended:
        frozen = f"all I/O of {name} is frozen on {actual.local} ({resource.suspended}), so it cannot become Secondary"
        return f"{frozen}; run the commands of docs/operations-drbd.md, `A Primary that stands still`: they resync it from {keep.node}"
    if any(volume.disk in ("Diskless", "Failed") for volume in resource.volumes) or not resource.volumes:
        return f"{actual.local} has no disk attached for {name}, so there is nothing to discard; run drbdadm attach {name}, then connect"
    bad = [disk for disk in keep.disks if disk != UP_TO_DATE]
    if bad:
        return (
            f"the disk of {keep.node} is {bad[0]}, not UpToDate, so its data cannot be kept; keep {actual.local}, or repair that disk first"
        )
    holders = tuple(holder for volume in resource.volumes for holder in volume.holders)
    if resource.primary and holders:
        return f"{name} is in use on {actual.local}: {sentence(holders)}; stop the service first"
    return ""


def steps(actual: Actual, keep: str, way: Way, save: str, keep_waits: bool) -> Plan:
    """Return what the victim does, in order.

    save: a directory for an image of each volume, or "". keep_waits: the other node must connect too.
    """
    resource = actual.resource
    assert resource is not None
    name = resource.name
    local = actual.local
    found = []
    if resource.primary:
        minors = " ".join(str(volume.minor) for volume in resource.volumes)
        found.append(Step("demote", name, f"the copy of {local} is given up, so nobody may write to it", (("minors", minors),)))
    peer = peer_of(resource, keep)
    if peer is not None and peer.connection != STANDALONE:
        found.append(Step("disconnect", name, "the direction of the resync has to be set first"))
    if save:
        found.append(Step("save", save, f"the copy of {local} is saved before it is overwritten"))
    if way is Way.INVALIDATE:
        found.append(Step("invalidate", name, f"{local} can then only be the target of the resync"))
    words = {Way.DISCARD: f"what only {local} has is discarded", Way.CONNECT: "nothing has to be discarded"}
    discard = (("discard", str(way is Way.DISCARD).lower()),)
    found.append(Step("connect", name, words.get(way, f"{keep} resyncs all of it"), discard))
    if keep_waits:
        found.append(Step("connect-there", keep, f"{keep} is StandAlone too; connecting discards nothing there"))
    return tuple(found)


def peer_of(resource: Resource, node: str) -> Peer | None:
    """Return the connection to that node."""
    return next((peer for peer in resource.peers if peer.name == node), None)


class Course(Enum):
    """How far the resync from the other node is. WRONG: this node became the source, so whoever waits disconnects at once."""

    DONE = "done"
    SYNCING = "syncing"
    APART = "apart"
    DROPPED = "dropped"
    WRONG = "wrong"


def course(resource: Resource | None, keep: str) -> Course:
    """Return where it stands, as this node sees it."""
    peer = peer_of(resource, keep) if resource else None
    if resource is None or peer is None or peer.connection == STANDALONE:
        return Course.DROPPED
    if peer.connection != CONNECTED:
        return Course.APART
    if any(volume.replication in SENDING for volume in peer.volumes):
        return Course.WRONG
    good = all(volume.disk == UP_TO_DATE and volume.replication == "Established" for volume in peer.volumes)
    return Course.DONE if good and is_good(resource) else Course.SYNCING
