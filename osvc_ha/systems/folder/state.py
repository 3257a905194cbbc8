"""A folder as it is, and as it should be. Pure."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any, NamedTuple

from osvc_ha.cluster.conventions import COPIES, MIRROR, SNAPSHOTS
from osvc_ha.cluster.types import Object
from osvc_ha.planner.types import Verb

from .config import Config

# The serial of a copy with every write of its term: the writer's own data, and what the writer has sent at its stop.
FINAL = 2**63
REMEMBERED_TERMS = 100
# Method -> the keywords that its sender does without.
UNUSED = {COPIES: ("method", "partner_timeout", "headroom"), SNAPSHOTS: ("partner_timeout", "headroom"), MIRROR: ()}


class Term(NamedTuple):
    """Names the time from one start until the next. writer: the node of that start. nonce: differs if all nodes have lost the count."""

    number: int = 0
    writer: str = ""
    nonce: str = ""


class Copy(NamedTuple):
    """Identifies one state of the folder. serial: grows with each change. history: nonce of an earlier term -> the serial taken from it."""

    term: Term
    serial: int = FINAL
    history: Mapping[str, int] = {}

    def contains(self, other: Copy | None) -> bool:
        """Does this copy descend from every write of the other one?"""
        return other is not None and {**self.history, self.term.nonce: self.serial}.get(other.term.nonce, -1) >= other.serial

    def continued(self, term: Term) -> Copy:
        """Return the writer's own copy in a term that begins with this one."""
        return Copy(term, FINAL, dict([*self.history.items(), (self.term.nonce, self.serial)][-REMEMBERED_TERMS:]))


# The stages of a mirror: it has no file system, the folder's data is still elsewhere, it is here, it has gone to another method.
NEW = "new"
FORMATTED = "formatted"
MADE = "made"
LEFT = "left"


class Pairing(NamedTuple):
    """Says where a mirror's data is. The active node writes it to all nodes, and the one with the highest term and serial counts.

    holders: the nodes that have every confirmed write. pair: the two nodes that DRBD connects, or is to connect.
    bond: is new with each pair, and is the password of its connection. stage: one of those above.
    passed: node -> the number of the term that has gone on without that node's newer data. origin: is new with each file system.
    """

    term: Term = Term()
    serial: int = 0
    holders: tuple[str, ...] = ()
    pair: tuple[str, ...] = ()
    bond: str = ""
    stage: str = NEW
    passed: Mapping[str, int] = {}
    origin: str = ""

    @property
    def age(self) -> tuple[Term, int]:
        """What orders two pairings."""
        return self.term, self.serial


class Device(NamedTuple):
    """Holds DRBD's words for a mirror on this node. is_suspended: it lets every write wait."""

    connection: str = "Unconfigured"
    role: str = ""
    peer_role: str = ""
    disk: str = ""
    peer_disk: str = ""
    is_suspended: bool = False

    @property
    def is_connected(self) -> bool:
        """Does it hear its peer?"""
        return self.peer_role in ("Primary", "Secondary")

    @property
    def is_current(self) -> bool:
        """Has this node's disk every write?"""
        return self.disk == "UpToDate"

    @property
    def is_peer_current(self) -> bool:
        """Has the peer's disk every write?"""
        return self.is_connected and self.peer_disk == "UpToDate"

    @property
    def is_in_sync(self) -> bool:
        """Have both disks every write?"""
        return self.connection == "Connected" and self.is_current and self.is_peer_current


class Half(NamedTuple):
    """Describes one node's part of a mirror. size: of its file; 0 without one. spare: the bytes by which that file may still fill up.

    bond: that of the pair for which its DRBD has tracked the changes. port: 0 while DRBD does not have the file.
    has_failed: a write to the file has failed. is_ahead: it has taken writes after its peer's had failed. lack: why it cannot be a partner.
    former: the other method of which this node has files.
    """

    size: int = 0
    taken: int = 0
    spare: int = 0
    bond: str = ""
    port: int = 0
    device: Device = Device()
    has_failed: bool = False
    is_ahead: bool = False
    lack: str = ""
    former: str = ""

    @property
    def is_whole(self) -> bool:
        """Is its file a state that the file system has had? A copy that is being made is not."""
        return self.has_failed or self.device.disk in ("UpToDate", "Consistent")


class Record(NamedTuple):
    """Describes one node. promised: it takes nothing from an earlier term. filled: ``data`` is not empty.

    age: seconds since its copy was last known to be current. aside: the folders with what it has set aside.
    clock: its time of day; None if it has not told one.
    snapshots: the whole ones that it has. damage: why it has no copy. warnings: about its file system. pairing, half: of a mirror.
    """

    copy: Copy | None = None
    promised: Term = Term()
    filled: bool = False
    age: float = 0.0
    active: bool = False
    aside: tuple[str, ...] = ()
    snapshots: Sequence[str] = ()
    damage: str = ""
    warnings: Sequence[str] = ()
    clock: float | None = None
    pairing: Pairing = Pairing()
    half: Half = Half()


def copy_from(fields: Any) -> Copy:
    """Read a Copy from parsed JSON."""
    return Copy(Term(*fields[0]), fields[1], fields[2])


def pairing_from(fields: Sequence[Any]) -> Pairing:
    """Read a Pairing from parsed JSON. A later version may have more fields."""
    found = Pairing(*fields[: len(Pairing._fields)])
    return found._replace(term=Term(*found.term), holders=tuple(found.holders), pair=tuple(found.pair))


def _half_from(fields: Sequence[Any]) -> Half:
    found = Half(*fields[: len(Half._fields)])
    return found._replace(device=Device._make(found.device[: len(Device._fields)]))


def record_from(fields: Mapping[str, Any]) -> Record:
    """Read a Record from parsed JSON."""
    found = Record(**{name: value for name, value in fields.items() if name in Record._fields})
    return found._replace(
        copy=found.copy and copy_from(found.copy),
        promised=Term(*found.promised),
        aside=tuple(found.aside),
        pairing=pairing_from(found.pairing),
        half=_half_from(found.half),
    )


class Standby(NamedTuple):
    """Holds what the sender knows of another node. behind: the most seconds within the last minute; None before the first copy.

    age: the seconds that its copy is behind now.
    """

    behind: float | None = None
    error: str = ""
    aside: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    age: float | None = None


@dataclass(frozen=True)
class Actual:
    """Describes this node. orders: what the senders have read. finishing: a stop has begun.

    senders: standby -> the pid of its sender; 0 for the sender of snapshots, which needs no agent to restart it.
    """

    record: Record
    senders: Mapping[str, int]
    orders: str
    finishing: bool
    standbys: Mapping[str, Standby]


@dataclass(frozen=True)
class Desired:
    """Says what OpenSVC wants. peers: the service's other nodes. alive: those with a heartbeat. idle: those where the service is down.

    last_heard: ``Node.last_heard`` of each peer. yielding: the peers that stop the service, or will when they learn of this start.
    addresses: of the service's nodes, for a mirror.
    """

    verb: Verb
    config: Config
    local: str
    peers: tuple[str, ...] = ()
    alive: tuple[str, ...] = ()
    idle: tuple[str, ...] = ()
    majority: bool = False
    service: Object | None = field(default=None, repr=False, compare=False)
    last_heard: Mapping[str, Mapping[str, float]] = field(default_factory=dict, compare=False)
    yielding: tuple[str, ...] = ()
    addresses: Mapping[str, str] = field(default_factory=dict, compare=False)

    @property
    def orders(self) -> str:
        """What a sender reads at its start. It has only what the sender uses, because each difference restarts that sender."""
        unused = ("max_age", "allow_start_alone", *UNUSED[self.config.method])
        config = {name: value for name, value in asdict(self.config).items() if name not in unused}
        orders: dict[str, object] = {"config": config, "peers": self.peers}
        if self.config.is_mirror:
            orders["local"] = self.local
            orders["addresses"] = self.addresses
        return json.dumps(orders, sort_keys=True)
