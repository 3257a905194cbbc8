"""The state of a group as it is (Actual) and as it should be (Desired). Pure; replies.py builds it from Redis' answers.

Servers and Sentinels have the name of their node. An address that belongs to no node of the scope stays ``host:port``, so a colon always
means "not one of this service".
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum

from osvc_ha.planner.renewal import Renewal
from osvc_ha.planner.tuning import InForce, Tuning
from osvc_ha.planner.types import Verb
from osvc_ha.planner.values import joined
from osvc_ha.plugins.sentinel.authority import Claim, View, Vote
from osvc_ha.systems.redis.config import Config

# What a check finds beside the servers' roles: this node's directory and HAProxies, and the settings in force.


@dataclass(frozen=True)
class Disk:
    """What this node's directory has: configurations, the master that its Sentinel remembers, and whether there is any data.

    logs_in, logs_in_to_sentinels: the Sentinel's file has the servers' and the Sentinels' password of the keywords.
    sentinels: ids of the Sentinels that this node's remembers.
    dump: an RDB file that Redis would ignore, because it loads only its append-only file and has none.
    torn: an append-only file that a power cut has left with zeros at its end.
    history: the replication id in the dump. A server that loads its append-only file has forgotten it.
    obstacle: why neither server can start here. exposed_secret: a secret that other accounts can read; no new server is started with it.
    logged: the errors in redis.log since replication last worked; read only while a replica is not in sync.
    former: ("server" or "sentinel", address) for each configuration that has another address than the node.
    image: what the last start has run; "" for the node's packages.
    """

    server_config: bool = False
    sentinel_config: bool = False
    remembers: bool = False
    has_data: bool = False
    logs_in: bool = True
    logs_in_to_sentinels: bool = True
    sentinels: frozenset[str] = frozenset()
    dump: str = ""
    obstacle: str = ""
    exposed_secret: str = ""
    logged: tuple[str, ...] = ()
    former: tuple[tuple[str, str], ...] = ()
    torn: str = ""
    history: str = ""
    image: str = ""


@dataclass(frozen=True)
class Proxy:
    """The runtime socket of one local HAProxy, and this group's backends in it."""

    socket: str
    backends: tuple[str, ...] = ()


@dataclass(frozen=True)
class ReadBack:
    """What the servers have in force, by node. A server that does not tell is missing.

    users: name -> a digest of its rules and passwords. tls: directive -> the file that this node's server uses.
    no_login: "redis-server" and "Sentinel", where that of this node lets everybody in.
    bound: the users of bindings -> the hashes of their passwords, which every version writes alike.
    """

    settings: Mapping[str, InForce] = field(default_factory=dict)
    users: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    tls: Mapping[str, str] = field(default_factory=dict)
    no_login: tuple[str, ...] = ()
    bound: Mapping[str, Mapping[str, tuple[str, ...]]] = field(default_factory=dict, repr=False)


__all__ = ["NEVER", "Actual", "Desired", "Disk", "Health", "Proxy", "ReadBack", "Seen", "Sentinel", "Server", "servers"]

NEVER = 2**31
"""More seconds than any time limit has."""


class Health(Enum):
    """How a process answers. ABSENT (connection refused): it does not run. SILENT (no answer in time): it may run."""

    ABSENT = "absent"
    ANSWERS = "answers"
    LOADING = "loading"
    BUSY = "busy"
    DENIED = "denied"
    SILENT = "silent"

    @property
    def words(self) -> str:
        """The same as the end of a sentence about the process."""
        return HEALTH_WORDS[self]


HEALTH_WORDS = {
    Health.ABSENT: "is not running",
    Health.ANSWERS: "answers",
    Health.LOADING: "is still loading its data",
    Health.BUSY: "is busy with a script",
    Health.DENIED: "refuses the login",
    Health.SILENT: "does not answer",
}


@dataclass(frozen=True)
class Server:
    """One redis-server as it reports itself. ``master``: the server that it replicates from. ``offset`` in bytes, ``uptime`` in seconds.

    ``good``: connected replicas within max-lag. ``handover``: a running command is handing this master over.
    ``file``: the configuration it was started with. ``holder``: when another service owns the process, which one, and how to stop it.
    ``logs_in``: it has the user and password with which it can log in to a master.
    ``history``: the replication id. Offsets can be compared only under the same one.
    ``lost_for``: seconds since a replica lost its master; 0 while the link is up, NEVER when it never was.
    ``unwritten``: the files that it failed to write last time, in words. ``copying``: it receives a full copy.
    ``quiet_for``: seconds since a replica heard from its master. ``clock``: its time, in seconds since the epoch.
    ``written``: when its data was last written, by that clock; 0 without data, and None where it was not asked or has not told.
    """

    node: str
    health: Health
    trouble: str = ""
    role: str = ""
    master: str = ""
    link_up: bool = False
    offset: int = 0
    keys: int = 0
    priority: int = 100
    min_replicas: int = 0
    max_lag: int = 10
    announce: str = ""
    good: int = 0
    handover: bool = False
    uptime: int = 0
    has_replicated: bool = False
    """It has got data from a master since its start. Redis 6 does not tell."""
    pid: int = 0
    file: str = ""
    holder: str = ""
    logs_in: bool = True
    history: str = ""
    lost_for: int = 0
    unwritten: str = ""
    copying: bool = False
    quiet_for: int = 0
    clock: float = 0.0
    written: float | None = None
    refuses_writes: bool = False
    """It cannot append to its file, or has reached maxmemory and may evict nothing."""

    @property
    def answers(self) -> bool:
        """It answers, and its data is loaded."""
        return self.health is Health.ANSWERS


@dataclass(frozen=True)
class Seen:
    """A replica or another Sentinel as one Sentinel sees it. ``down_for``: milliseconds since s_down, 0 when it is up.

    ``read_ago``: milliseconds since that Sentinel read the INFO of a replica.
    """

    where: str
    flags: frozenset[str] = frozenset()
    link_up: bool = True
    priority: int = 100
    down_for: int = 0
    read_ago: int = 0

    @property
    def well(self) -> bool:
        """Reachable for that Sentinel."""
        return not self.flags & {"s_down", "o_down", "disconnected"}


@dataclass(frozen=True)
class Sentinel:
    """One Sentinel as it reports itself. ``monitors`` is false when it does not know the group. Times in milliseconds.

    ``settled_for``: since it last saw a role change, or was reset. ``deposing``: it leads a failover, and still reports the old master.
    ``unusable``: the error of CKQUORUM, or empty. ``file``, ``holder``: as for a server. ``id``: lasts as long as its file.
    ``tilt``: it takes part in no failover for 30 s, as its clock jumped or it was paused for 2 s (Sentinel's documentation, TILT mode).
    ``unreached``: its master has not answered since this Sentinel started, or for down-after.
    """

    node: str
    health: Health
    trouble: str = ""
    monitors: bool = False
    master: str = ""
    epoch: int = -1
    quorum: int = 0
    down_after: int = 0
    failover_timeout: int = 0
    flags: frozenset[str] = frozenset()
    deposing: bool = False
    settled_for: int = 0
    unusable: str = ""
    replicas: tuple[Seen, ...] = ()
    sentinels: tuple[Seen, ...] = ()
    pid: int = 0
    file: str = ""
    holder: str = ""
    tilt: bool = False
    id: str = ""
    unreached: bool = False

    @property
    def failing_over(self) -> bool:
        """It leads a failover now."""
        return "failover_in_progress" in self.flags

    @property
    def speaks(self) -> bool:
        """It answers and knows the group."""
        return self.health is Health.ANSWERS and self.monitors


@dataclass(frozen=True)
class Actual:
    """One look at the whole group, from the node ``local``. One Server and one Sentinel for each node of the scope.

    round_trips: node -> milliseconds from here.
    """

    local: str
    servers: Mapping[str, Server]
    sentinels: Mapping[str, Sentinel]
    disk: Disk = Disk()
    proxies: tuple[Proxy, ...] = ()
    tuning: Tuning = field(default_factory=Tuning)
    renewals: tuple[Renewal, ...] = ()
    read_back: ReadBack = field(default_factory=ReadBack)
    round_trips: Mapping[str, int] = field(default_factory=dict)

    @property
    def here(self) -> Server:
        """The server of this node."""
        return self.servers[self.local]

    @property
    def watcher(self) -> Sentinel:
        """The Sentinel of this node."""
        return self.sentinels[self.local]

    def masters(self) -> tuple[str, ...]:
        """Return the nodes whose server is a master, sorted."""
        return tuple(sorted(node for node, server in self.servers.items() if server.answers and server.role == "master"))

    def strangers(self, config: Config) -> dict[str, str]:
        """Return the processes on this node that use this service's ports with a configuration outside its directory: "server", "sentinel"
        -> file.

        Empty with launch=false: a container's files cannot be seen from here.
        """
        ours = f"{config.directory.rstrip('/')}/"
        found = {"server": self.here.file, "sentinel": self.watcher.file}
        return {what: file for what, file in found.items() if config.launch and file and not file.startswith(ours)}

    def view(self) -> View:
        """Return the part that says which server may accept writes."""
        votes = (Vote(s.node, s.master, s.epoch, s.health is Health.ANSWERS, s.deposing) for s in self.sentinels.values())
        claims = (Claim(s.node, s.role if s.answers else "", s.master) for s in self.servers.values())
        return View(tuple(votes), tuple(claims))


@dataclass(frozen=True)
class Desired:
    """What OpenSVC wants of the group. Node names in scope order.

    members: instances that run or are being started. staying: other members that OpenSVC is not stopping.
    addresses: node -> host. first: this node is the first of the members. majority: this node sees a majority of the cluster.
    related: the running group may replace this node's data (roles.related). history: that of this node's dump (Disk).
    unmounted: a TLS file that a container does not mount, as a sentence.
    leaving: nodes where OpenSVC is stopping the instance. dead: nodes whose heartbeat is lost, so that their servers may not answer at all.
    silent: nodes that are not asked.
    check_cert: the copy of the certificate that redis.conf makes for HAProxy, or "". at_start: directives that cannot be set later.
    launches: "server" and "sentinel", where this START starts them.
    proxy_waits: the down_after that HAProxy finds in the service, 0 for none; None when the service has no listener.
    """

    verb: Verb
    config: Config
    local: str
    scope: tuple[str, ...]
    members: tuple[str, ...]
    staying: tuple[str, ...]
    addresses: Mapping[str, str]
    first: bool
    majority: bool
    related: bool = True
    history: str = ""
    unmounted: str = ""
    leaving: tuple[str, ...] = ()
    dead: tuple[str, ...] = ()
    silent: tuple[str, ...] = ()
    check_cert: str = ""
    at_start: tuple[tuple[str, str], ...] = ()
    launches: tuple[str, ...] = ()
    proxy_waits: int | None = None

    @property
    def min_replicas(self) -> int:
        """min-replicas-to-write. 0 with two nodes, where 1 would stop all writes whenever the replica restarts."""
        if self.config.min_replicas is not None:
            return self.config.min_replicas
        return 1 if len(self.scope) >= 3 else 0

    @property
    def most_quorum(self) -> int:
        """The configured quorum, or a majority of the Sentinels of the whole scope."""
        return self.config.quorum or len(self.scope) // 2 + 1

    def server_at(self, node: str) -> str:
        """Return host:port of a node's redis-server."""
        return joined(self.addresses[node], self.config.port)

    def sentinel_at(self, node: str) -> str:
        """Return host:port of a node's Sentinel."""
        return joined(self.addresses[node], self.config.sentinel_port)


def servers(actual: Actual) -> tuple[int, ...]:
    """Return the processes of this node, without those of another service. 0 for one that does not run."""
    return tuple(process.pid for process in (actual.here, actual.watcher) if not process.holder)
