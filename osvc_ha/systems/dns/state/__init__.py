"""The values that the dns system works with: Record, Change, Listing, Actual. Pure.

Names are absolute, lower case, ASCII (IDNA A-labels), without the last dot. A wildcard starts with ``*.``. Values are in the one form
that ``canonical`` makes, so that they can be compared with ``==``.

A Cloudflare load balancer is a record of the type ``LB``. Its value is the sorted list of its origins, ``<origin>=<address>``
separated by spaces, followed by ``monitor=<keyword origin_check>``.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from enum import Enum
from typing import Any

from osvc_ha.cluster.seedlist import Seedlist
from osvc_ha.planner.types import Step

from .names import canonical, txt, txt_text

__all__ = [
    "ADDRESS_TYPES",
    "AUTOMATIC",
    "LOAD_BALANCER",
    "Actual",
    "Change",
    "Do",
    "Listing",
    "Owner",
    "Record",
    "Turn",
    "canonical",
    "change_of",
    "origin_of",
    "to_step",
    "txt",
    "txt_text",
]

AUTOMATIC = 1  # Cloudflare chooses the TTL. Proxied records always have this one.
LOAD_BALANCER = "LB"
# The types that answer a question for an address.
ADDRESS_TYPES = ("A", "AAAA", "CNAME", LOAD_BALANCER)


class Owner(Enum):
    """The owner of a record. OTHER: another cluster's mark. FOREIGN: no mark. TAKEN: it has none, and a change gives it ours."""

    OURS = "ours"
    OTHER = "another cluster"
    FOREIGN = "foreign"
    TAKEN = "taken over"


@dataclass(frozen=True, order=True)
class Record:
    """One resource record. ``ident``: the provider's id, "" before the record exists; not compared."""

    name: str
    type: str
    value: str
    ttl: int
    proxied: bool = False
    owner: Owner = field(default=Owner.OURS, compare=False)
    ident: str = field(default="", compare=False)

    def __str__(self) -> str:
        return f"{self.name} {self.type} {self.value}"


class Do(Enum):
    """The kinds of changes."""

    CREATE = "create"
    UPDATE = "update"
    DELETE = "delete"


@dataclass(frozen=True)
class Change:
    """One change. ``record``: the new form (DELETE: the present one). ``before``: the old form, for UPDATE."""

    do: Do
    record: Record
    before: Record | None = None

    @property
    def takes_over(self) -> bool:
        """It changes a record of the user, which an import has handed to the cluster."""
        return (self.before or self.record).owner is Owner.TAKEN

    @property
    def hands_back(self) -> bool:
        """It leaves a record without our mark."""
        return self.do is not Do.DELETE and self.record.owner is Owner.FOREIGN


@dataclass(frozen=True)
class Listing:
    """The records of a zone.

    ours: the records with this cluster's mark. others: all other records, which are never changed.
    lowest_ttl: the minimum that the zone accepts, in seconds. notes: warnings (for example a record that has lost our mark).
    """

    ours: tuple[Record, ...]
    others: tuple[Record, ...] = ()
    lowest_ttl: int = 1
    notes: tuple[str, ...] = ()


@dataclass(frozen=True)
class Turn:
    """Records since when (seconds since the epoch) a node is alive or silent, or an ingress node in or out."""

    well: bool
    since: float


@dataclass(frozen=True)
class Actual:
    """The present state. listing: None when the provider was not asked, or failed; ``trouble`` then has the reason.

    holds: this node has the writer's mark. addresses: this machine's, on the interface of its default route.
    memory: ``node:<name>`` and ``ingress:<name>`` -> Turn. written: this node's write counter when the zone was read.
    reported: service -> its replica set, for services that report it on this node. calls_left: of Cloudflare's budget.
    """

    holds: bool = False
    listing: Listing | None = None
    trouble: str = ""
    now: float = 0.0
    addresses: tuple[str, ...] = ()
    memory: Mapping[str, Turn] = field(default_factory=dict)
    written: str = ""
    reported: Mapping[str, Seedlist] = field(default_factory=dict)
    calls_left: int | None = None


def to_step(change: Change, why: str, cluster: str = "", written: str = "") -> Step:
    """Return a change as a step. ``change_of`` turns it back.

    cluster: the id of the records' owner. written: this node's write counter when the zone was read.
    """
    record = change.record
    args = [("value", record.value), ("ttl", str(record.ttl)), ("proxied", str(record.proxied).lower())]
    if change.before is not None:
        args.append(("before", change.before.value))
    payload = {"cluster": cluster, "written": written, "record": _packed(record), "before": change.before and _packed(change.before)}
    return Step(change.do.value, f"{record.type} {record.name}", why, tuple(args), json.dumps(payload, sort_keys=True))


def change_of(step: Step) -> Change:
    """Return the change in a step. ValueError when the step has none."""
    reported = json.loads(step.payload)
    return Change(Do(step.do), _unpacked(reported["record"]), reported["before"] and _unpacked(reported["before"]))


def origin_of(step: Step) -> tuple[str, str]:
    """Return the cluster id and the write counter in a step."""
    reported = json.loads(step.payload)
    return str(reported["cluster"]), str(reported["written"])


def _packed(record: Record) -> dict[str, Any]:
    return {**asdict(record), "owner": record.owner.value}


def _unpacked(reported: Mapping[str, Any]) -> Record:
    return Record(**{**reported, "owner": Owner(reported["owner"])})
