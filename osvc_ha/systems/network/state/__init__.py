"""A project's network as it is, and as it should be. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from osvc_ha.cluster.neighbours import Neighbour
from osvc_ha.cluster.networks import Port, Table
from osvc_ha.cluster.node_ports import Restriction
from osvc_ha.planner.types import Verb
from osvc_ha.systems.network.config import STARTED, Config

# Mapping of (IP version, hook) to the rules of iptables there.
Closing = Mapping[tuple[int, str], Sequence[str]]


class Tunnel(NamedTuple):
    """Describes the interface to another node. number: the same at both ends. address, port: where its packets go."""

    number: int
    address: str
    port: int

    def __str__(self) -> str:
        return f"{self.number}/{self.address}/{self.port}"


class Forward(NamedTuple):
    """Describes a store. port: where its clients connect. listener: the node's own one for it."""

    port: int
    listener: tuple[str, int]


@dataclass(frozen=True)
class Actual:
    """Describes this node. files: by name. servers: name -> pid. addresses: of each node, also of one that is silent now.

    gateway: that of the engine's network; "" without one, and None for a network of somebody else.
    devices: each interface on the bridge -> its alias, which is set last and says how it was made.
    """

    files: Mapping[str, str] = field(default_factory=dict, repr=False)
    addresses: Mapping[str, str] = field(default_factory=dict)
    servers: Mapping[str, int] = field(default_factory=dict)
    gateway: str | None = ""
    devices: Mapping[str, str] = field(default_factory=dict)
    rules: str = ""
    """The checksum of the rules in the kernel."""
    accepted: tuple[str, ...] = ()
    """Our rules in the table `filter` of iptables."""
    admitted: bool = False
    """The firewall lets the bridge through to private stores."""
    detours: Mapping[str, str] = field(default_factory=dict)
    unreached: tuple[str, ...] = ()
    closing: Closing = field(default_factory=dict, repr=False)
    """The rules in the kernel that keep other machines out."""
    versions: Sequence[int] = (4,)
    """The versions of IP that the kernel has."""
    drops_unpublished: bool = False
    """Docker's own table in nftables drops what is sent to a port that Docker has not published."""
    is_tracked: bool = False
    """The rules for routed packets also see those that only pass the bridge."""
    engine_address: str = ""
    """The address of Docker's first bridge, which `host-gateway` means under Compose."""

    @property
    def started(self) -> bool:
        """OpenSVC has started the resource here."""
        return STARTED in self.files


@dataclass(frozen=True)
class Desired:
    """Says what OpenSVC wants. table: None without a subnet, and with a wrong label. nodes: those of the cluster, sorted.

    stores, closed: by member. closed: the ports of the nodes that only a store's peers may reach.
    hosts: the restrictions of the closed stores that have the bridge as a guest. open_ports: by the address of their container.
    """

    verb: Verb
    config: Config
    local: str = ""
    nodes: tuple[str, ...] = ()
    table: Table | None = None
    stores: Mapping[str, Forward] = field(default_factory=dict)
    closed: Mapping[str, Restriction] = field(default_factory=dict)
    hosts: tuple[Restriction, ...] = ()
    mistakes: tuple[str, ...] = ()
    open_ports: Mapping[str, tuple[Port, ...]] = field(default_factory=dict)
    neighbours: tuple[Neighbour, ...] = ()
