"""An etcd cluster as it is (Actual) and as it should be (Desired), and etcd's command line. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from osvc_ha.cluster.addresses import is_address
from osvc_ha.planner.types import Verb

from .config import DATA, MEMBERS, Config

MB = 1024 * 1024
DAILY = "daily"
CHANGE = "change"


class Member(NamedTuple):
    """An entry of the member list. name: "" until it has started once. peer: its URL for the other members."""

    id: str
    name: str
    peer: str
    learner: bool = False

    @property
    def node(self) -> str:
        """Its node; the URL when it has no name yet."""
        return self.name.rpartition("@")[2] or self.peer


class Answer(NamedTuple):
    """What a member says of itself. leader: an id, "" without one. size, used: bytes of its database."""

    cluster: str
    id: str
    leader: str = ""
    size: int = 0
    used: int = 0
    alarms: tuple[str, ...] = ()
    revision: int = 0


def parse_member(reported: Mapping[str, Any]) -> Member:
    """Read a member from the member list."""
    return Member(reported["ID"], reported.get("name", ""), "".join(reported.get("peerURLs", ())[:1]), reported.get("isLearner", False))


def parse_answer(reported: Mapping[str, Any]) -> Answer:
    """Read an answer from a member's status."""
    head = reported.get("header", {})
    alarms = (line.partition("alarm:")[2].strip() for line in reported.get("errors", ()))
    size = int(reported.get("dbSize", 0))
    used = int(reported.get("dbSizeInUse", 0))
    who = head.get("cluster_id", ""), head.get("member_id", ""), reported.get("leader", "")
    return Answer(*who, size, used, tuple(filter(None, alarms)), int(head.get("revision", 0)))


@dataclass(frozen=True)
class Actual:
    """One check.

    age: seconds since the process began. listens: it answers other members, which it does without a majority, too.
    identity: the id of the cluster that the data belongs to; "" until it has answered, None when osvc_ha has made no data here.
    answers, troubles: by node, what its member says, or why it says nothing. closed: nodes where nothing listens.
    empty: nodes that say that they have no data. members: as the leader has them. snapshots: name -> age in seconds.
    unfit: what is wrong with the files that keywords name. issued: the certificates fit the password and the address.
    unguarded: with logins, a client needs none, or root's does not work.
    """

    pid: int = 0
    age: float = 0.0
    argv: tuple[str, ...] = ()
    listens: bool = False
    has_data: bool = False
    has_files: bool = False
    identity: str | None = None
    answers: Mapping[str, Answer] = field(default_factory=dict)
    troubles: Mapping[str, str] = field(default_factory=dict)
    closed: tuple[str, ...] = ()
    empty: tuple[str, ...] = ()
    members: tuple[Member, ...] = ()
    snapshots: Mapping[str, float] = field(default_factory=dict)
    unfit: str = ""
    issued: bool = True
    long_log: bool = False
    unguarded: bool = False

    @property
    def leader(self) -> str:
        """The node whose member calls itself the leader; "" without one."""
        return next((node for node, answer in self.answers.items() if answer.id and answer.leader == answer.id), "")

    @property
    def silent(self) -> tuple[Member, ...]:
        """The members that do not answer."""
        return tuple(member for member in self.members if all(answer.id != member.id for answer in self.answers.values()))

    @property
    def alarms(self) -> tuple[str, ...]:
        """NOSPACE and CORRUPT."""
        return tuple(sorted({alarm for answer in self.answers.values() for alarm in answer.alarms}))


@dataclass(frozen=True)
class Desired:
    """What OpenSVC wants.

    addresses: of the scope's nodes. running: where an instance runs or starts. dead: nodes without a heartbeat.
    waiting: nodes that were never provisioned, and wait for this one. last: every other instance is being purged.
    """

    verb: Verb
    config: Config
    local: str
    scope: tuple[str, ...] = ()
    addresses: Mapping[str, str] = field(default_factory=dict)
    running: tuple[str, ...] = ()
    dead: tuple[str, ...] = ()
    waiting: tuple[str, ...] = ()
    majority: bool = True
    last: bool = False

    def url(self, node: str) -> str:
        """Return where clients reach a node's member."""
        return self.config.url(self.addresses[node], self.config.port)

    def peer(self, node: str) -> str:
        """Return where members do."""
        return self.config.url(self.addresses[node], self.config.peer_port)

    @property
    def bind(self) -> str:
        """etcd listens on addresses only, so a node that is known by a name listens on all."""
        return self.addresses[self.local] if is_address(self.addresses[self.local]) else "0.0.0.0"


def options(desired: Desired) -> tuple[str, ...]:
    """Return etcd's options, without those that count only at a member's first start."""
    config = desired.config
    found = {
        "name": config.member(desired.local),
        "data-dir": config.file(DATA),
        "listen-client-urls": config.url(desired.bind, config.port),
        "listen-peer-urls": config.url(desired.bind, config.peer_port),
        "advertise-client-urls": desired.url(desired.local),
        "initial-advertise-peer-urls": desired.peer(desired.local),
        "election-timeout": config.election_timeout,
        "heartbeat-interval": config.election_timeout // 10,
        # Otherwise, before 3.5, a member that returns from a partition deposes the leader.
        "pre-vote": "true",
        "quota-backend-bytes": config.quota_mb * MB,
        "auto-compaction-retention": f"{config.history:.0f}s",
        "logger": "zap",
        "log-outputs": "stderr",
    }
    for side in ("", "peer-") if config.tls_files else ():
        names = ("trusted-ca-file", "cert-file", "key-file", "client-cert-auth")
        found.update({side + name: value for name, value in zip(names, (*(config.tls_files or ()), "true"))})
    if config.logins:
        # The passwords are random, so a slow hash would only slow each login. A client's certificate must not pass for a member's.
        found.update({"bcrypt-cost": 4, "peer-cert-allowed-cn": MEMBERS})
    return tuple(f"--{name}={value}" for name, value in found.items())
