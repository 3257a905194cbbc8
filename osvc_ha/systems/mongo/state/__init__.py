"""The state of a replica set as it is (Actual) and as it should be (Desired). Pure; replies.py builds it from mongod's answers.

Members have the name of their node. A member that runs on no node of the cluster keeps its ``host:port``, so a colon always means "not one
of this service".
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum

from osvc_ha.cluster.seedlist import Seedlist
from osvc_ha.planner.renewal import Renewal
from osvc_ha.planner.tuning import Tuning
from osvc_ha.planner.types import Verb
from osvc_ha.systems.mongo.config import Config

from .setconfig import Member, SetConfig

__all__ = ["Actual", "Desired", "Disk", "Health", "Member", "MemberView", "Peer", "SetConfig"]

WELL = frozenset({"PRIMARY", "SECONDARY"})
"""States in which a member has the data and answers queries."""


class Health(Enum):
    """How a mongod answers. ABSENT (connection refused): it takes no part in the set now; on this node ``Disk.process`` says whether it
    runs all the same. SILENT (no answer in time): it may run. DENIED: it answers hello, and refuses the login or a command.
    """

    ABSENT = "absent"
    ANSWERS = "answers"
    DENIED = "denied"
    SILENT = "silent"

    @property
    def words(self) -> str:
        """The same as the end of a sentence about the mongod."""
        return HEALTH_WORDS[self]


HEALTH_WORDS = {
    Health.ABSENT: "does not accept connections",
    Health.ANSWERS: "answers",
    Health.DENIED: "refuses the login",
    Health.SILENT: "does not answer",
}


@dataclass(frozen=True)
class Peer:
    """A member as another one sees it (replSetGetStatus). ``trouble``: the error of the last heartbeat.

    ``silent_for``: seconds since it was reached, 0 when it is healthy; if it was never ``heard``, seconds since it could have been.
    ``installed``: (term, version) of the configuration that it has, as far as known.
    """

    where: str
    state: str = ""
    healthy: bool = True
    trouble: str = ""
    silent_for: float = 0.0
    optime: float = 0.0
    installed: tuple[int, int] = (-1, -1)
    heard: bool = True


@dataclass(frozen=True)
class MemberView:
    """The mongod of one node of the scope as it reports itself. Times in seconds since the epoch, 0 if unknown.

    initiated: it has a replica set configuration; None if unknown. set_name: the name in it.
    has_data: it has databases besides admin, config and local; None if unknown. databases: their names, for a sentence.
    me: its own name in the set. primary: host:port of the primary that it reports.
    state: PRIMARY, SECONDARY, STARTUP2, RECOVERING, REMOVED ..., "" if unknown.
    optime: its last operation. oldest: the first one in its oplog. clock: its own time when it answered, asked at ``Actual.now``.
    copied: bytes and operations so far, during an initial sync.
    elected: when the last primary that it voted for began its term, by that one's clock.
    config: its configuration. committed: a majority has it, as the primary reports (commitmentStatus). too_stale: it says so itself.
    default_write_concern: defaultWriteConcernSource of a primary: "implicit", "global", or "" (before 5.0, or unknown).
    journal_default: writeConcernMajorityJournalDefault of its configuration. in_memory: its storage engine writes nothing to disk.
    logs_checks: it is quiet about connections, and logs all the same each one that asks without a login, as HAProxy's checks do (8.0).
    no_users: it has no users yet, so the localhost exception works. Known only for the mongod of ``Actual.local``.
    parameters: its server parameters, where they were asked for; without those that are each member's own.
    """

    node: str
    health: Health
    trouble: str = ""
    initiated: bool | None = None
    set_name: str = ""
    has_data: bool | None = None
    databases: tuple[str, ...] = ()
    me: str = ""
    primary: str = ""
    state: str = ""
    optime: float = 0.0
    oldest: float = 0.0
    clock: float = 0.0
    copied: float = 0.0
    elected: float = 0.0
    term: int = -1
    config: SetConfig | None = None
    committed: bool = False
    too_stale: bool = False
    peers: tuple[Peer, ...] = ()
    default_write_concern: str = ""
    journal_default: bool = True
    in_memory: bool = False
    no_users: bool = False
    version: str = ""
    pid: int = 0
    logs_checks: bool = False
    parameters: Mapping[str, str] = field(default_factory=dict)

    @property
    def answers(self) -> bool:
        """It answers, and accepts the login."""
        return self.health is Health.ANSWERS

    @property
    def serves(self) -> bool:
        """It has the data: primary or secondary."""
        return self.answers and self.state in WELL


@dataclass(frozen=True)
class Disk:
    """What this node's directory has. has_data: data files, so a mongod ran there before.

    config: mongod.conf exists and is what ``render_mongod`` makes of the current keywords.
    reported: the members that this node published last, None if it has not: see ``osvc_ha.cluster.seedlist``.
    log: size of mongod.log in bytes, None if it is missing: it was renamed, and mongod has not opened a new one yet.
    secret_trouble: why the keyfile, the password file or the certificate's key must not be used (missing, open to others), or "".
    process: a mongod runs in the directory, although its port is closed: it still reads its journal, or is about to end.
    taken: which process uses this node's port, if it is a mongod without a set in another directory; or "".
    data_folder: the folder of the data exists. mongod does not make it.
    mistake: in the file of the keyword `settings`, or "". adopted: the data is an old container's, and has to begin the replica set.
    image: what the last start has run; "" for the node's packages.
    """

    config: bool = False
    has_data: bool = False
    secret_trouble: str = ""
    reported: Seedlist | None = None
    log: int | None = 0
    process: bool = False
    taken: str = ""
    data_folder: bool = True
    mistake: str = ""
    adopted: bool = False
    image: str = ""


@dataclass(frozen=True)
class Actual:
    """One look at the whole set, from the node ``local`` at ``now`` (seconds since the epoch). One view for each node of the scope.

    unreached: host -> error, for members' names that this node cannot resolve, and for its own name if that leads to another mongod.
    late: its own mongod has not answered by that name in time, so it is not known yet where it leads; the error, or "".
    pid: its own mongod's process as this node counts, whether or not it listens; 0 when there is none, or it cannot be told.
    in_force: keyword -> the value with which its own mongod runs, where that tells. round_trips: other node -> milliseconds from here.
    """

    local: str
    now: float
    views: Mapping[str, MemberView]
    disk: Disk = Disk()
    unreached: Mapping[str, str] = field(default_factory=dict)
    late: str = ""
    pid: int = 0
    tuning: Tuning = field(default_factory=Tuning)
    renewals: tuple[Renewal, ...] = ()
    in_force: Mapping[str, str] = field(default_factory=dict)
    round_trips: Mapping[str, int] = field(default_factory=dict)

    @property
    def here(self) -> MemberView:
        """The mongod of this node."""
        return self.views[self.local]

    @property
    def runs(self) -> bool:
        """Does this service's mongod run on this node, whether or not it accepts connections?"""
        return self.disk.process or (self.here.health is not Health.ABSENT and not self.disk.taken)


@dataclass(frozen=True)
class Desired:
    """What OpenSVC wants of the set. Node names in scope order.

    members: instances that run or are being started. staying: other members that OpenSVC is not stopping.
    hosts: node -> name of its member, for every node of the scope.
    first: this node is the first of the placed ones. majority: this node sees a majority of the cluster.
    misnamed: why ``hosts`` cannot be members' names, or "". unmounted: a file that mongod's container does not mount, as a sentence, or "".
    waiting: nodes whose instance was never provisioned, and will be after this one (agent 2.1's "wait leader").
    leaving: OpenSVC stops this node's instance. lost: nodes of the scope that the cluster does not hear. silent: nodes that are not asked.
    launches: this START starts mongod.
    """

    verb: Verb
    config: Config
    local: str
    scope: tuple[str, ...]
    members: tuple[str, ...]
    staying: tuple[str, ...]
    hosts: Mapping[str, str]
    first: bool
    majority: bool
    waiting: tuple[str, ...] = ()
    misnamed: str = ""
    unmounted: str = ""
    leaving: bool = False
    lost: tuple[str, ...] = ()
    silent: tuple[str, ...] = ()
    launches: bool = False

    def member_at(self, node: str) -> str:
        """Return host:port of a node's member."""
        return at_port(self.hosts[node], self.config.port)

    def priority(self, node: str) -> int:
        """Return a member's priority: equal, or by scope order.

        A node appended to the scope changes no other priority. Never 0, which means "never primary".
        """
        if node not in self.scope:
            return 1
        return max(1, HIGHEST - self.scope.index(node)) if self.config.prefer_first else HIGHEST


HIGHEST = 100


def at_port(host: str, port: int) -> str:
    """Return host:port, an IPv6 address in brackets."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
