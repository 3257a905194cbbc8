"""The rules of a mirror: which node has the data, and which one becomes its partner. Pure.

DRBD 8.4 connects two nodes, and a write returns when both have it. The Pairing on all nodes names the holders, which have every such write.

1. A Primary that loses a current peer lets all writes wait. They go on when a majority has recorded that it is the only holder.
2. A start first has a majority promise a new term. The earlier Primary then gets no majority, so it can confirm a write only while it is
   connected to the other holder. That one has the write, and stops taking more before it serves the new term.
3. Two majorities have a node in common, so the start sees each Pairing after which a write was confirmed. It goes on only from a holder.
4. A node becomes a holder when its copy is whole and on its disk. The active node records that first, and needs no majority for it.
5. DRBD's generations cannot tell three nodes apart: a node may have the generation of the others without their writes. So a node that
   enters a pair forgets its generation, and all its blocks are compared. Only one that has stayed in the pair gets just the changes.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from osvc_ha.cluster.folder_warnings import NO_DISK, ONE_COPY
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.systems.folder.state import FORMATTED, MADE, Actual, Desired, Device, Half, Pairing, Record

MB = 2**20
# A partner needs room for the files, and for this much more.
PARTNER_ROOM = 64 * MB
# Nodes that are this little farther than the nearest one count as near as well.
NEAR_SECONDS = 0.005
NEAR_SHARE = 1.25
ALONE = "set allow_start_alone=true to go on without it"


def is_majority(count: int, peers: Sequence[str]) -> bool:
    """Are so many nodes most of those of the service? peers: without this node."""
    return 2 * count > len(peers) + 1


def find_newest(records: Mapping[str, Record]) -> Pairing:
    """Return the Pairing that counts."""
    return max((record.pairing for record in records.values()), key=lambda pairing: pairing.age)


def choose_source(records: Mapping[str, Record], errors: Mapping[str, str], desired: Desired) -> str | None:
    """Return the node whose file a start goes on from; None for a new folder. UnsafePlan if it might lack a confirmed write."""
    config = desired.config
    unheard = [node for node in desired.peers if node not in records]
    # A node without a Pairing may be a new server under an old name, and has then forgotten what it had recorded.
    knowing = [node for node, record in records.items() if record.pairing.term.number]
    if unheard and not is_majority(len(knowing), desired.peers) and not config.allow_start_alone:
        raise UnsafePlan(f"another node may have newer data ({_describe_silence(unheard, errors)}); bring it back, or {ALONE}")
    pairing = find_newest(records)
    whole = [node for node, record in records.items() if record.half.is_whole]
    holders = [node for node in pairing.holders if node in whole]
    if pairing.stage != MADE:
        _refuse_new_folder(records, pairing, desired)
        # What was copied ahead saves time, and is not needed.
        usable = [node for node in holders if not records[node].half.has_failed and pairing.stage == FORMATTED and find_former(records)]
        return max(usable, key=lambda node: node == desired.local, default=None)
    absent = [node for node in pairing.holders if node not in records]
    if absent:
        # The other holder may have taken writes after this one's disk had failed.
        holders = [node for node in holders if not records[node].half.has_failed]
    if holders or (whole and config.allow_start_alone):
        return max(holders or whole, key=lambda node: _rank_source(records[node].half, node == desired.local, node == pairing.term.writer))
    if absent:
        why = _describe_silence(absent, errors)
        raise UnsafePlan(f"only {' and '.join(absent)} has the last writes ({why}); bring it back, or {ALONE}")
    remedy = f"{ALONE}, from the older copy on {whole[0]}" if whole else "restore a backup"
    raise UnsafePlan(f"{' and '.join(pairing.holders)} had the last writes, and has no whole copy any more; {remedy}")


def _rank_source(half: Half, is_local: bool, was_active: bool) -> tuple[bool, ...]:
    """The node that was active may have handed over because it is about to go."""
    return not half.has_failed, half.is_ahead, is_local, not was_active


def find_former(records: Mapping[str, Record]) -> str:
    """Return the method by which the folder has been replicated so far; "" if there is none."""
    return next((record.half.former for record in records.values() if record.half.former), "")


def _describe_silence(nodes: Sequence[str], errors: Mapping[str, str]) -> str:
    return "; ".join(errors.get(node, f"{node} is down") for node in nodes)


def _refuse_new_folder(records: Mapping[str, Record], pairing: Pairing, desired: Desired) -> None:
    config = desired.config
    for node, record in records.items():
        if record.half.size and not pairing.term.number:
            raise UnsafePlan(f"{node} has a mirror's file in {config.directory}, of which no node has a record; move it away")
        if record.filled and not records[desired.local].filled and not find_former(records):
            raise UnsafePlan(f"the folder is empty here, and {node} has files in it; start {config.path} there first")


def is_passed_over(known: Pairing, new: Pairing, node: str) -> bool:
    """May a node's file have writes that the new Pairing's holders lack? Only ``allow_start_alone`` leads there."""
    is_another_folder = known.stage == MADE and new.origin != known.origin
    return is_another_folder or known.term.number < new.passed.get(node, 0)


def choose_partner(halves: Mapping[str, Half], taken: int, round_trips: Mapping[str, float]) -> str | None:
    """Return the nearest node with room. Of those that are about as near, the first one: the agents would move the service there.

    taken: the bytes that the files need.
    """
    able = [node for node, half in halves.items() if not explain_unfit(half, taken)]
    if not able:
        return None
    limit = NEAR_SHARE * min(round_trips[node] for node in able) + NEAR_SECONDS
    return next(node for node in able if round_trips[node] <= limit)


def explain_unfit(half: Half, taken: int) -> str:
    """Return why a node cannot become the partner; "" if it can."""
    needed = max(0, taken - half.taken) + PARTNER_ROOM
    if not half.lack and half.spare < needed:
        return f"it has room for {half.spare // MB} MB, and needs {needed // MB} MB; make room"
    return half.lack


def list_holders(device: Device, local: str, partner: str | None) -> tuple[str, ...]:
    """Return the nodes whose disks have every write at this moment."""
    own = (local,) if device.is_current else ()
    other = (partner,) if partner and device.is_peer_current else ()
    return tuple(sorted((*own, *other)))


def find_partner(pairing: Pairing, local: str) -> str | None:
    """Return the other node of this node's pair."""
    return next((node for node in pairing.pair if node != local), None) if local in pairing.pair else None


def list_warnings(actual: Actual, desired: Desired) -> Iterator[str]:
    """Yield what the active node knows against the mirror."""
    record = actual.record
    device = record.half.device
    path = desired.config.path
    if not record.active:
        return
    troubles = [f"{node}: {standby.error}" for node, standby in actual.standbys.items() if standby.error]
    holders = list_holders(device, desired.local, find_partner(record.pairing, desired.local))
    if not holders:
        yield "; ".join((f"{NO_DISK}; bring back {' or '.join(record.pairing.holders)}", *troubles))
        if record.half.has_failed:
            yield f"a write to {desired.config.directory} has failed; make room on that disk, and restart {path}"
    elif device.is_suspended:
        yield "; ".join(("writes wait, because most nodes do not answer; bring one back", *troubles))
    elif len(holders) < 2 or holders != record.pairing.holders:
        is_copying = device.is_connected and "Diskless" not in (device.disk, device.peer_disk)
        then = ["the second one is being made"] if is_copying else troubles
        yield "; ".join((f"{ONE_COPY}, on {holders[0]}, and the service stops if that node is lost", *then))
    else:
        yield from (f"writes would wait after the loss of another node: {trouble}" for trouble in troubles)
    if len(desired.peers) == 1:
        yield f"with two nodes, writes wait when one is lost; add a third one to the nodes of {path}"
