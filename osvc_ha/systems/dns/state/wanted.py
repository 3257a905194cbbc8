"""What the cluster wants in DNS, before the zone is read: Want, Publics, Desired. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum
from typing import Any

from osvc_ha.cluster.seedlist import Seedlist
from osvc_ha.planner.types import Verb
from osvc_ha.systems.dns.config import Config

from . import LOAD_BALANCER, Actual, Record


class Kind(Enum):
    """The purpose of a name. BELOW: an address for a name that a wildcard no longer covers, because a name below it exists."""

    NODE = "node"
    GLOBAL = "global"
    SERVICE = "service"
    SEED = "seed list"
    BELOW = "below a wildcard"


@dataclass(frozen=True)
class Publics:
    """A node's public addresses. If they are unknown, ``trouble`` is a sentence that says so.

    ask: read the addresses from this machine's interfaces, because its node has no label.
    """

    addresses: tuple[str, ...] = ()
    trouble: str = ""
    ask: bool = False

    @property
    def known(self) -> bool:
        """Are the addresses known, so that other records of the node may be deleted?"""
        return bool(self.addresses)


@dataclass(frozen=True)
class Want:
    """One wanted name, and the nodes whose addresses it gets.

    nodes: (node, reason). fixed: addresses that belong to no node. follows_ingress: use the ingress nodes.
    node: the node that this name stands for. whole: the reason for deleting other addresses of the name.
    empty: the note when no node is left, and the last addresses stay. asker: who requested the name, for messages.
    """

    name: str
    kind: Kind
    ttl: int
    whole: str
    empty: str = ""
    nodes: tuple[tuple[str, str], ...] = ()
    fixed: tuple[str, ...] = ()
    follows_ingress: bool = False
    balanced: bool = False
    proxied: bool = False
    node: str = ""
    wildcard_of: str = ""
    asker: str = ""


@dataclass(frozen=True)
class Desired:
    """Everything that is wanted, before the zone is read.

    writer: does this node write? ``aside``: a warning why not, where one helps. present, total: nodes heard, and all nodes.
    majority: does this node see a majority of the cluster?
    alive: node -> is its heartbeat heard? ingress: the nodes that take clients, in scope order. ingress_scope: the nodes that could.
    mute: service -> why this node cannot know the members of its replica set.
    sites: the names of the projects, each with the nodes that serve it.
    unsure: some labels cannot be read, so names that seem unrequested must not be deleted.
    worked_out: the last result of ``outlook``.
    """

    verb: Verb
    config: Config
    cluster: str = ""
    local: str = ""
    writer: bool = True
    aside: str = ""
    present: int = 1
    total: int = 1
    majority: bool = True
    alive: Mapping[str, bool] = field(default_factory=dict)
    publics: Mapping[str, Publics] = field(default_factory=dict)
    wants: tuple[Want, ...] = ()
    sites: tuple[Want, ...] = ()
    seeds: tuple[Seedlist, ...] = ()
    mute: Mapping[str, str] = field(default_factory=dict)
    ingress: tuple[str, ...] = ()
    ingress_scope: tuple[str, ...] = ()
    problems: tuple[str, ...] = ()
    unsure: bool = False
    worked_out: list[tuple[Actual, Any]] = field(default_factory=list, init=False, compare=False, repr=False)


def family(type_: str) -> str:
    """Return the family of a record type. Types that answer a question for an address replace each other, so they are one family."""
    return "address" if type_ in ("A", "AAAA", "CNAME", LOAD_BALANCER) else type_


Key = tuple[str, str]


def key_of(record: Record) -> Key:
    """Return (name, family)."""
    return record.name, family(record.type)


@dataclass(frozen=True)
class Entry:
    """The wanted records of one family at one name, each with its reason.

    keep: delete nothing here, because some information is missing. withdrawn: the name may lose its last address.
    """

    name: str
    family: str
    kind: Kind
    records: tuple[tuple[Record, str], ...] = ()
    whole: str = ""
    keep: bool = False
    withdrawn: bool = False
