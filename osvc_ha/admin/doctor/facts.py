"""What the doctor knows before it judges. Pure values. None or "" means *unknown*, never *no*.

Durations are in seconds, times in seconds since the epoch.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from osvc_ha.cluster import backup_verdict as verdict
from osvc_ha.cluster.links import Link
from osvc_ha.cluster.timers import Heartbeat
from osvc_ha.planner.expiry import Certificate
from osvc_ha.plugins.findings import Finding, fail, ok, unknown, warn

# The doctor.py of a system outside this repository may import these from here.
__all__ = ["Finding", "fail", "ok", "unknown", "warn"]

# The least and the greatest possible lead of a clock over ours.
Bounds = tuple[float, float]


@dataclass(frozen=True)
class NodeFacts:
    """A node that the local agent hears. label: its osvc_ha version. ready, grace, split: its own settings, if known.

    votes: arbitrator -> up or down, as the node last saw it, without those that it ignores; None if it does not report them.
    held: its freeze is the guard's.
    """

    version: str = ""
    label: str = ""
    frozen: bool = False
    ready: float | None = None
    split: str = ""
    clock: Bounds | None = None
    votes: Mapping[str, str] | None = None
    grace: float | None = None
    held: bool = False


@dataclass(frozen=True)
class AgentFacts:
    """The agent's information. kind: 2.1 or 3. members: all nodes of the cluster; nodes: those that report.

    heartbeats, ports: by section or thread. arbitrators: name -> maximum seconds per vote. stonith: nodes with a fencing command.
    fenced: services with stonith = true. systems: those that services here use. secret_files: password and key files of services.
    native: service -> resources with one of osvc_ha's drivers for 2.1 -> type. resources: on 2.1, node -> service -> the resources of its
    instance, for instances that were evaluated with the config of this node.
    datagrams: the UDP ports among ``ports``. idle: every service here with a follower is stopped. podman: services with a Podman container.
    services: does any service exist? withheld: services of other nodes that are alive, whose config this node does not get.
    rejoin: the section of that hook. majorities: service -> the flex_min that it should have, where it has another.
    parallel: node.max_parallel of agent 2.1 on this node; 0 if it is not set.
    """

    kind: str
    local: str
    members: tuple[str, ...]
    nodes: Mapping[str, NodeFacts]
    quorum: bool = False
    heartbeats: Mapping[str, Heartbeat] = field(default_factory=dict)
    arbitrators: Mapping[str, float] = field(default_factory=dict)
    stonith: tuple[str, ...] = ()
    fenced: tuple[str, ...] = ()
    hook: Mapping[str, str] = field(default_factory=dict)
    ports: Mapping[str, int] = field(default_factory=dict)
    listeners: Mapping[str, int] = field(default_factory=dict)
    systems: tuple[str, ...] = ()
    secret_files: tuple[str, ...] = ()
    native: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    resources: Mapping[str, Mapping[str, frozenset[str]]] = field(default_factory=dict)
    datagrams: frozenset[str] = frozenset()
    idle: bool = False
    podman: tuple[str, ...] = ()
    services: bool = True
    withheld: tuple[str, ...] = ()
    rejoin: Mapping[str, str] = field(default_factory=dict)
    majorities: Mapping[str, int] = field(default_factory=dict)
    parallel: int | None = None


@dataclass(frozen=True)
class Boot:
    """Describes how the node starts its agent.

    after: the units that the agent's unit follows; None without one. first: its ExecStartPre. vpns: units of VPNs that run.
    ssh: living node -> why root does not reach it. stored_names, served_names: in agent 3's certificate, and in the one that it serves.
    """

    after: tuple[str, ...] | None = None
    vpns: tuple[str, ...] = ()
    ssh: Mapping[str, str] = field(default_factory=dict)
    has_ssh: bool = True
    stored_names: frozenset[str] | None = None
    served_names: frozenset[str] | None = None
    first: str = ""


@dataclass(frozen=True)
class Socket:
    """A listening TCP socket. Its address is ``*`` for all. program: the process name, "" if unknown."""

    address: str
    port: int
    program: str


@dataclass(frozen=True)
class Program:
    """Describes an installed program.

    name: as the keyword has it. said: its version output, "" if it is missing. launched: does a resource here run it itself?
    """

    name: str
    said: str
    launched: bool = False


@dataclass(frozen=True)
class Kept:
    """A file that contains or names secrets. mode: permission bits. open: can others use it, by the drivers' rule?"""

    path: str
    mode: int
    open: bool
    secret: bool = True


@dataclass(frozen=True)
class Run:
    """The next run of a schedule of a service. keyword: the one to set. at: seconds since the epoch."""

    path: str
    keyword: str
    schedule: str
    at: float


@dataclass(frozen=True)
class Watcher:
    """A follower's last report. looked_at: 0 before its first check. trouble: problems that it cannot solve."""

    path: str
    pid: int
    alive: bool
    looked_at: float
    trouble: tuple[str, ...] = ()


@dataclass(frozen=True)
class Taken:
    """A port that one of our servers needs. who, way_out: from port_holders.py. service: the one that needs it, if any."""

    port: int
    server: str
    who: str
    way_out: str
    service: str | None = None


@dataclass(frozen=True)
class Links:
    """Describes the links from this node to the living ones.

    too_large: node -> the MTU of the route there, if packets of that size vanish.
    """

    measured: tuple[Link, ...] = ()
    too_large: Mapping[str, int] = field(default_factory=dict)


@dataclass(frozen=True)
class OpenService:
    """A service that publishes ports for the ingress to everybody. keywords: what to set, so that only the nodes reach them."""

    path: str
    ports: tuple[str, ...]
    keywords: tuple[str, ...]


@dataclass(frozen=True)
class NodePorts:
    """Describes the ports that only the nodes should reach.

    mistakes: service -> its wrong label. unenforced: services whose rules this node lacks. error: why the rules cannot be read.
    """

    unlabelled: tuple[OpenService, ...] = ()
    mistakes: Mapping[str, str] = field(default_factory=dict)
    unenforced: tuple[str, ...] = ()
    error: str = ""


@dataclass(frozen=True)
class Facts:
    """The input of all checks.

    silence: why ``agent`` is None. drivers: driver -> import error; None if the agent's Python does not answer or does not exist.
    to_install: the steps that `osvc-ha install` would take. sockets: None if they cannot be read. files: the agent's open files limit,
    which its children inherit. programs: by usual name (redis-server), as used on this node.
    untold: system -> why the keywords of one of its resources are unknown. sysctls: by path. absent: system -> missing Python packages.
    to_add: system -> the command that installs them. datagrams: UDP ports in use.
    taken: ports of our servers that other programs use. own_name: the line of /etc/hosts that maps this node's name to a loopback address,
    and the command that changes it. lists: does Podman's inspect print a list?
    own: the findings of the systems' own doctor.py.
    open_ports, unused, labels: sentences about servers without a login, unused values in [env], and labels.
    shared_ports: sentences about listeners on a port that their own service needs. backups: of the services that run here.
    unasked: the services whose servers were not asked without a login.
    unguarded: what this machine lacks for the guard, one sentence each.
    exposure: of the traffic to the other nodes; None if it is encrypted, or stays in a private network.
    rowless: the usual names of the programs that have no check of their own.
    postdated: the agent's config files whose date is in the future, each with that date. runs: None if the agent does not tell them.
    """

    agent: AgentFacts | None = None
    silence: str = ""
    version: str = ""
    now: float = 0.0
    drivers: Mapping[str, str] | None = None
    old_daemon: str | None = None
    slow_encryption: tuple[str, ...] = ()
    to_install: tuple[str, ...] = ()
    sockets: tuple[Socket, ...] | None = None
    bind: tuple[str, ...] = ("*",)
    files: int | None = None
    programs: Mapping[str, tuple[Program, ...]] = field(default_factory=dict)
    untold: Mapping[str, str] = field(default_factory=dict)
    kept: tuple[Kept, ...] = ()
    watchers: tuple[Watcher, ...] = ()
    sysctls: Mapping[str, str] = field(default_factory=dict)
    absent: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    to_add: Mapping[str, str] = field(default_factory=dict)
    datagrams: frozenset[int] | None = None
    taken: tuple[Taken, ...] = ()
    own_name: tuple[str, str] | None = None
    lists: bool = False
    postdated: Mapping[str, float] = field(default_factory=dict)
    own: Mapping[str, Finding] = field(default_factory=dict)
    open_ports: tuple[str, ...] = ()
    unused: tuple[str, ...] = ()
    labels: tuple[str, ...] = ()
    shared_ports: tuple[str, ...] = ()
    backups: tuple[verdict.Verdict, ...] = ()
    boot: Boot | None = None
    links: Links | None = None
    rowless: tuple[str, ...] = ()
    missing_accounts: tuple[str, ...] = ()
    runs: tuple[Run, ...] | None = ()
    certificates: tuple[Certificate, ...] = ()
    node_ports: NodePorts = field(default_factory=NodePorts)
    unasked: tuple[str, ...] = ()
    unguarded: tuple[str, ...] = ()
    has_watchdog: bool = False
    exposure: Finding | None = None


@dataclass(frozen=True)
class Check:
    """One line of the table."""

    name: str
    judge: Callable[[Facts], Finding]
