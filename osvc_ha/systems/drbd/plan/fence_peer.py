"""The decision of the fence-peer handler: may DRBD 8.4 continue without its peer? Pure; client/fence_peer.py collects the evidence.

Theory.

1. *What the exit code does* (drbd 8.4, drbd_nl.c, conn_try_outdate_peer). Under ``fencing resource-and-stonith`` all I/O of a Primary that
   lost its peer is frozen while the handler runs, and continues only after 3, 4, 5 or 7; ``primary`` on a node without its peer asks the
   same. After 4, "the peer is outdated", and 7, "the peer was shot", this node takes the peer for Outdated and writes alone. After 5,
   "unreachable", it does too while its own disk is UpToDate; that would be the answer of a node that knows nothing, so we never give it.
   After 6, "the peer is Primary", DRBD outdates this node; a mistake there costs the last good copy, so we never give that either. 1 is
   unknown to DRBD, which then refuses.
   A late answer cannot lose an acknowledged write: with protocol C a write is acknowledged when the peer has it, and until the handler has
   answered, none is acknowledged without the peer.
2. *A missing heartbeat is no proof.* An isolated node loses the heartbeats of the others one after the other. For a moment it sees the peer
   dead and the third node alive, which looks like a majority. And where only the link between two nodes is cut, both of them hear the
   third, and both have "a majority". So the votes are counted anew: a node counts for us when it answered *since the handler began*, and
   says *itself* that it hears us and does not hear the peer. Two majorities have a node in common, and it cannot say both. A node that
   hears the peer is a veto.
3. *The answer outlives the partition.* The peer may come back later while we are gone, with the same majority behind it, and old data that
   it takes for UpToDate. So before 7 is answered, a majority of the nodes records that the peer is fenced from this resource. A node
   that finds itself recorded refuses. The record is removed when the node has been resynced. crm-fence-peer.9.sh does the same with a
   constraint in Pacemaker's CIB, which after-resync-target removes.
4. *Only good data may continue alone.* A disk that is merely Consistent was good when the peer was last heard, which may be an hour ago.
   For such a disk no node is fenced, and no node is asked to outdate what may be the newer copy.
5. *A peer that outdated itself cannot be promoted*, so its answer (4) needs no majority. dopd does the same over another path.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

OUTDATED = 4
FENCED = 7
REFUSED = 1


class Word(Enum):
    """The peer's answer when it was asked to outdate itself, over another path than DRBD's."""

    NOT_ASKED = "not asked"
    OUTDATED = "outdated"
    PRIMARY = "it is Primary"
    REFUSED = "refused"
    UNREACHABLE = "unreachable"


@dataclass(frozen=True)
class Witness:
    """Another node's answer since the handler began: whose heartbeats *it* hears. A node that has not answered is not in the list."""

    node: str
    hears_peer: bool
    hears_us: bool = True


@dataclass(frozen=True)
class Evidence:
    """All that the answer rests on. Every part of it was read since the handler began.

    peer: its node name in the cluster, "" when DRBD's peer is none of its nodes. local_disk: the worst state of the local disks, "" when
    it is unknown. trouble: why the cluster's state is unknown, or "". nodes: all of the cluster; alive: those whose heartbeat is heard
    here, this one included. fenced: the nodes recorded as fenced from this resource. noted: a majority has recorded ``peer`` (theory, 3).
    """

    resource: str
    local: str
    peer: str
    local_disk: str
    nodes: tuple[str, ...] = ()
    alive: tuple[str, ...] = ()
    trouble: str = ""
    witnesses: tuple[Witness, ...] = ()
    word: Word = Word.NOT_ASKED
    fenced: tuple[str, ...] = ()
    noted: bool = False


@dataclass(frozen=True)
class Answer:
    """The exit code, and the reason in one sentence.

    final: more time would change nothing; otherwise the handler checks again until its deadline. ask: ask the peer to outdate itself.
    note: record the peer as fenced, and decide again.
    """

    code: int
    why: str
    final: bool = False
    ask: bool = False
    note: bool = False


def answer(evidence: Evidence) -> Answer:
    """Return OUTDATED, FENCED or REFUSED. The first rule that applies decides."""
    return _own_state(evidence) or _peers_answer(evidence) or _votes(evidence)


def _own_state(seen: Evidence) -> Answer | None:
    """This node's data is not good enough, whatever the peer is."""
    if seen.local in seen.fenced:
        old = f"{seen.local} was fenced from {seen.resource} and not resynced since, so its data is old"
        return Answer(REFUSED, f"{old}; connect it to the node that continued, which resyncs it", final=True)
    if not seen.local_disk:
        return Answer(REFUSED, f"the disk state of {seen.resource} on {seen.local} is unknown")
    if seen.local_disk != "UpToDate":
        worse = f"the disk of {seen.resource} on {seen.local} is {seen.local_disk}, not UpToDate, so the peer may have newer data"
        return Answer(REFUSED, f"{worse}; start the peer", final=True)
    return None


def _peers_answer(seen: Evidence) -> Answer | None:
    if seen.word is Word.OUTDATED:
        return Answer(OUTDATED, f"{seen.peer or 'the peer'} has outdated its copy of {seen.resource}", final=True)
    if seen.word is Word.PRIMARY:
        return Answer(REFUSED, f"{seen.peer} is Primary of {seen.resource}; stop the service there first", final=True)
    return None


def _votes(seen: Evidence) -> Answer:
    if seen.trouble:
        return Answer(REFUSED, f"the state of the cluster is unknown ({seen.trouble}); start its agent", ask=bool(seen.peer))
    if seen.peer not in seen.nodes or seen.peer == seen.local or seen.local not in seen.nodes:
        nodes = " ".join(sorted(seen.nodes))
        stranger = f"the peer of {seen.resource} ({seen.peer or 'unknown'}) is not another node of the cluster ({nodes})"
        return Answer(REFUSED, f"{stranger}; name its `on` section in the .res like its node", final=True)
    asked = f"asked to outdate its copy: {seen.word.value}"
    if seen.peer in seen.alive:
        return Answer(REFUSED, f"{seen.peer} is alive; {asked}", ask=True)
    others = [witness for witness in seen.witnesses if witness.node in seen.nodes and witness.node not in (seen.local, seen.peer)]
    hearing = sorted({witness.node for witness in others if witness.hears_peer})
    if hearing:
        return Answer(REFUSED, f"{seen.peer} is dead to {seen.local}, but alive to {' '.join(hearing)}; {asked}", ask=True)
    agreeing = sorted({seen.local, *(witness.node for witness in others if witness.hears_us)})
    count = f"{len(agreeing)} of {len(seen.nodes)} nodes ({' '.join(agreeing)})"
    if 2 * len(agreeing) <= len(seen.nodes):
        return Answer(REFUSED, f"only {count} report {seen.peer} dead, which is no majority; start the others")
    if not seen.noted:
        return Answer(REFUSED, f"{count} report {seen.peer} dead, but no majority has recorded yet that it is fenced", note=True)
    return Answer(FENCED, f"{count} report {seen.peer} dead, which is a majority", final=True)
