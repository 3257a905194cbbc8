"""A folder as it is, and as it should be. Pure."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any, NamedTuple

from osvc_ha.cluster.types import Object
from osvc_ha.planner.types import Verb

from .config import Config

# The serial of a copy with every write of its term: the writer's own data, and what the writer has sent at its stop.
FINAL = 2**63
REMEMBERED_TERMS = 100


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


class Record(NamedTuple):
    """Describes one node. promised: it takes nothing from an earlier term. filled: ``data`` is not empty.

    age: seconds since its copy was last known to be current. aside: the folders with what it has set aside.
    clock: its time of day; None if it has not told one.
    The rest is for snapshots. snapshots: the whole ones that it has. damage: why it has no copy. warnings: about its file system.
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


def copy_from(fields: Any) -> Copy:
    """Read a Copy from parsed JSON."""
    return Copy(Term(*fields[0]), fields[1], fields[2])


def record_from(fields: Mapping[str, Any]) -> Record:
    """Read a Record from parsed JSON."""
    found = Record(**{name: value for name, value in fields.items() if name in Record._fields})
    return found._replace(copy=found.copy and copy_from(found.copy), promised=Term(*found.promised), aside=tuple(found.aside))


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

    @property
    def orders(self) -> str:
        """What a sender reads at its start. It has only what the sender uses, because each difference restarts that sender."""
        unused = ("max_age", "allow_start_alone", "" if self.config.by_snapshots else "method")
        config = {name: value for name, value in asdict(self.config).items() if name not in unused}
        return json.dumps({"config": config, "peers": self.peers}, sort_keys=True)
