"""What DRBD and its configuration look like on this node (Actual), and what they should be (Desired). Pure.

The other files read texts into these types: ``status`` (what the kernel reports), ``configuration``, ``metadata`` and
``holders``. ``rendering`` writes a .res.

States keep DRBD's own words, in the spelling of ``drbdsetup events2``, which 8.4 and 9 share: ``Connecting`` is what
/proc/drbd and ``drbdadm cstate`` of 8.4 call WFConnection.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from types import MappingProxyType

from osvc_ha.planner.types import Verb
from osvc_ha.systems.drbd.config import Config

PRIMARY = "Primary"
UP_TO_DATE = "UpToDate"
CONNECTED = "Connected"
STANDALONE = "StandAlone"
# "Consistent" data was good when the peer was last heard. The peer may have continued since.
DISKS = ("Diskless", "Attaching", "Detaching", "Failed", "Negotiating", "Inconsistent", "Outdated", "DUnknown", "Consistent", UP_TO_DATE)
ROLES = ("Unknown", PRIMARY, "Secondary")
CONNECTIONS = (
    *(STANDALONE, "Disconnecting", "Unconnected", "Timeout", "BrokenPipe", "NetworkFailure", "ProtocolError", "TearDown"),
    *("Connecting", "WFReportParams", CONNECTED),
)
RECEIVING = frozenset({"StartingSyncT", "WFBitMapT", "WFSyncUUID", "SyncTarget", "PausedSyncT"})
SENDING = frozenset({"StartingSyncS", "WFBitMapS", "SyncSource", "PausedSyncS"})
VERIFYING = frozenset({"VerifyS", "VerifyT"})
REPLICATIONS = ("Off", "Established", *sorted(RECEIVING), *sorted(SENDING), *sorted(VERIFYING), "Ahead", "Behind")
# What the .res has in place of a device.
NO_DISK = "none"
_NONE: Mapping[str, str] = MappingProxyType({})


@dataclass(frozen=True)
class Holder:
    """A process, a mount or a device on top that keeps a DRBD device open. ``what``: one phrase that names it."""

    what: str
    pid: int = 0


@dataclass(frozen=True)
class Volume:
    """One volume of a resource on this node. ``size`` in KiB, 0 when unknown. ``quorum``, ``open``: None when unknown (8.4).

    client: it is diskless here by its configuration (DRBD 9), and uses the disks of the other nodes.
    """

    number: int
    minor: int
    disk: str
    size: int = 0
    quorum: bool | None = None
    open: bool | None = None
    holders: tuple[Holder, ...] = ()
    client: bool = False


@dataclass(frozen=True)
class PeerVolume:
    """One volume as it stands towards one peer. ``done`` in percent of a running resync or verify, ``left`` in seconds.

    Both None when none runs, or when they are unknown. ``out_of_sync`` in KiB. client: the peer is diskless by its configuration.
    """

    number: int
    disk: str = "DUnknown"
    replication: str = "Off"
    done: float | None = None
    left: int | None = None
    out_of_sync: int = 0
    client: bool = False


@dataclass(frozen=True)
class Peer:
    """One connection. ``name`` is DRBD's for the peer: its host name, or on 8.4 its address when no host name is configured.

    client: it is diskless by its configuration, so it has no data that could be lost or newer. On DRBD 9 such a node is a tiebreaker.
    """

    name: str
    connection: str
    role: str = "Unknown"
    volumes: tuple[PeerVolume, ...] = ()
    address: str = ""
    client: bool = False

    @property
    def connected(self) -> bool:
        """It answers, so its role and disks are known."""
        return self.connection == CONNECTED


@dataclass(frozen=True)
class Resource:
    """A resource in the kernel. ``suspended``: why I/O is frozen, in DRBD's words ("fencing", "no-data"), or "".

    copies: the peers with a disk.
    """

    name: str
    role: str
    volumes: tuple[Volume, ...] = ()
    peers: tuple[Peer, ...] = ()
    suspended: str = ""

    @property
    def primary(self) -> bool:
        """This node may write."""
        return self.role == PRIMARY

    @property
    def copies(self) -> tuple[Peer, ...]:
        """The peers with a disk."""
        return tuple(peer for peer in self.peers if not peer.client)


@dataclass(frozen=True)
class OnHost:
    """One ``on`` section: an address with its port, and the node id of DRBD 9 ("" on 8.4). The tuples go by volume; numbers: theirs."""

    host: str
    address: str = ""
    devices: tuple[str, ...] = ()
    minors: tuple[int, ...] = ()
    disks: tuple[str, ...] = ()
    node_id: str = ""
    numbers: tuple[int, ...] = ()

    @property
    def client(self) -> bool:
        """It is diskless: on DRBD 9 a tiebreaker."""
        return bool(self.disks) and set(self.disks) == {NO_DISK}


@dataclass(frozen=True)
class Configured:
    """A resource as ``drbdadm dump`` prints it, with the global and common sections merged in. Options by section: ``net``, ``disk``, ...

    remotes: how many peers the kernel has; ``drbdadm dump`` has them among the hosts.
    """

    name: str
    hosts: tuple[OnHost, ...] = ()
    net: Mapping[str, str] = field(default_factory=lambda: _NONE)
    disk: Mapping[str, str] = field(default_factory=lambda: _NONE)
    options: Mapping[str, str] = field(default_factory=lambda: _NONE)
    handlers: Mapping[str, str] = field(default_factory=lambda: _NONE)
    remotes: int = 0

    @property
    def fencing(self) -> str:
        """``fencing`` moved from disk to net in DRBD 9; utilities of 9 take both."""
        return self.net.get("fencing") or self.disk.get("fencing", "dont-care")

    @property
    def quorum(self) -> str:
        """Only DRBD 9 has one."""
        return self.options.get("quorum", "off")

    @property
    def copies(self) -> int:
        """How many nodes have a disk."""
        return sum(1 for host in self.hosts if not host.client)

    @property
    def two_primaries(self) -> bool:
        """May two nodes write at the same time?"""
        return self.net.get("allow-two-primaries", "no") in ("yes", "")


@dataclass(frozen=True)
class Versions:
    """Holds the version of the kernel's module, such as ``(8, 4, 11)``; () when this node has none. ``loaded``: it runs.

    release: of a kernel without the module (`uname -r`). said: the message of modinfo about it.
    """

    kernel: tuple[int, ...] = ()
    loaded: bool = True
    release: str = ""
    said: str = ""

    @property
    def nine(self) -> bool:
        """DRBD 9: many peers, quorum of its own, JSON."""
        return self.kernel[:1] >= (9,)

    @property
    def missing(self) -> bool:
        """This node's kernel has no DRBD."""
        return not (self.kernel or self.loaded)


@dataclass(frozen=True)
class Metadata:
    """What is on the backing disk of one volume. ``text``: its generation identifiers, or the message of drbdmeta.

    kind: "ours" (valid), "just-created" (valid, and no data was ever written through it), "none", "unreadable", "unknown".
    It does not name its resource. That it belongs to another one shows when the peers connect (Actual.dropped).
    """

    volume: int
    kind: str = "unknown"
    text: str = ""


@dataclass(frozen=True)
class Split:
    """The mark of a split brain, known or possible. It stays until both nodes have the same data, or a person has decided.

    known: it was a split brain; otherwise a connection was StandAlone for an unknown reason, and the two have not met since. peer: "" for
    all.
    """

    at: str = ""
    known: bool = True
    peer: str = ""


@dataclass(frozen=True)
class BackingFile:
    """Describes the file of the keyword disk_file. attached: the file that its loop device shows."""

    exists: bool = False
    attached: str = ""


@dataclass(frozen=True)
class Actual:
    """One reading, on ``local``. ``resource`` None: not in the kernel. ``configured`` None: no such resource in the files.

    file: the text of the .res, None when there is none; config_trouble: why drbdadm rejects the files, or "". running: the
    settings in the kernel, which an edited file does not change. dropped: why a connection was dropped, from the kernel's log, or "".
    resyncing: volumes with the mark that before-resync-target left. fenced: nodes that were fenced and not resynced since. outdone: those
    of them that a majority fenced from the very data that is here, so they have nothing newer. doubts: what could not be read, a sentence
    each; a doubt forbids a promotion, never a demotion.
    """

    local: str
    versions: Versions = Versions()
    file: str | None = None
    configured: Configured | None = None
    config_trouble: str = ""
    running: Configured | None = None
    resource: Resource | None = None
    dropped: str = ""
    metadata: tuple[Metadata, ...] = ()
    resyncing: tuple[int, ...] = ()
    split: Split | None = None
    fenced: tuple[str, ...] = ()
    outdone: tuple[str, ...] = ()
    doubts: tuple[str, ...] = ()
    backing: BackingFile | None = None


@dataclass(frozen=True)
class Desired:
    """What OpenSVC wants. ``alive``: nodes whose heartbeat is heard; ``majority``: of the cluster, as seen here.

    nodes: those with the data, in scope order; addresses: node -> address, only for a rendered .res. passive: START means up and
    connected, as Secondary. cluster: all of its nodes. unused: other nodes of the resource that are alive, and of which OpenSVC says
    that nothing of the service was provisioned there yet.
    """

    verb: Verb
    config: Config
    local: str
    nodes: tuple[str, ...]
    alive: tuple[str, ...]
    majority: bool
    cluster: tuple[str, ...]
    addresses: Mapping[str, str] = field(default_factory=lambda: _NONE)
    passive: bool = False
    unused: tuple[str, ...] = ()
