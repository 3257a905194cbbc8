"""A Patroni cluster as it is (Actual) and as it should be (Desired). Pure."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from osvc_ha.planner.types import Verb
from osvc_ha.systems.patroni.config import Config

from .image import Choice
from .keys import CONFIG, Position, Stored
from .parameters import InForce


class Answer(NamedTuple):
    """What a member's REST API says. lsn: written by a primary, replayed by a replica. streaming: its replicas -> their sync_state.

    bystander: its tags keep it from ever taking over. major: PostgreSQL's version, 0 while that does not run.
    """

    state: str
    primary: bool = False
    timeline: int = 0
    lsn: int = 0
    streaming: Mapping[str, str] = {}
    paused: bool = False
    pending_restart: bool = False
    bystander: bool = False
    major: int = 0


def parse_answer(reported: Mapping[str, Any]) -> Answer:
    """Read the answer from `GET /health`. Before version 4 a primary is called master."""
    log = reported.get("xlog") or {}
    tags = reported.get("tags") or {}
    return Answer(
        reported.get("state", "unknown"),
        reported.get("role") in ("primary", "master") and reported.get("state") == "running",
        reported.get("timeline") or 0,
        log.get("location") or log.get("replayed_location") or 0,
        {
            replica["application_name"]: replica["sync_state"]
            for replica in reported.get("replication", ())
            if replica["state"] == "streaming"
        },
        bool(reported.get("pause")),
        bool(reported.get("pending_restart")),
        bool(tags.get("nofailover") or tags.get("nosync") or tags.get("replicatefrom")) or tags.get("failover_priority") == 0,
        (reported.get("server_version") or 0) // 10000,
    )


class Server(NamedTuple):
    """What this node's PostgreSQL says itself. trouble: why it says nothing.

    WAL files: unarchived, which it fails to archive; overdue, which has waited for that too long; archived, the last one that it has.
    replicates: the role for replication can log in.
    """

    trouble: str = "PostgreSQL does not run"
    writable: bool = False
    unarchived: str = ""
    overdue: str = ""
    archived: str = ""
    in_force: InForce = InForce()
    replicates: bool = True


@dataclass(frozen=True, repr=False)
class Given:
    """The content of the files that keywords name. copies: our file -> text, for what the account may not read. trouble: with any.

    only_settings: the trouble is a mistake in the settings, so the last patroni.yml is still good. etcd_root: that password.
    """

    password: str = ""
    settings: Mapping[str, Any] = field(default_factory=dict)
    copies: Mapping[str, str] = field(default_factory=dict)
    trouble: str = ""
    only_settings: bool = False
    etcd_root: str = ""

    def prefix(self, config: Config) -> str:
        """Return where the cluster's keys are. Each group of Citus has its own."""
        parts = (self.settings.get("namespace", "service"), config.scope, self.settings.get("citus", {}).get("group", ""))
        return "/" + "".join(f"{word}/" for word in (str(part).strip("/") for part in parts) if word)

    def derive_etcd_login(self, config: Config) -> dict[str, str]:
        """Return Patroni's user of etcd, as patroni.yml has it; nothing without logins. Every node derives the same."""
        user = self.prefix(config)
        password = hashlib.pbkdf2_hmac("sha256", self.etcd_root.encode(), user.encode(), 1).hex()
        return {"username": user, "password": password} if self.etcd_root else {}


@dataclass(frozen=True)
class Disk:
    """The data directory. All but ``filled`` and ``free`` is read only while Patroni does not run.

    unfinished: a copy from the leader was interrupted. own_rules: it has a pg_hba.conf that Patroni would overwrite, and no copy.
    obstacle: why it cannot be served here. free: the share of its file system.
    """

    filled: bool = False
    position: Position = field(default_factory=Position)
    unfinished: bool = False
    own_rules: bool = False
    obstacle: str = ""
    free: float = 1.0


@dataclass(frozen=True)
class Actual:
    """One check.

    pid, age: Patroni's process. files: ours, by name; STARTED is there from a start to a stop. no_etcd: why ``stored`` is empty.
    answers: by node. closed: nodes where nothing listens on the REST port. last_error: in this node's log.
    etcd_heir: the node to which etcd's leader should move, if any.
    strays: as the leader finds: living nodes whose Patroni does not answer, and whose PostgreSQL runs as a primary. now: the time.
    others: as the leader finds: what the other members run with. major: of this node's programs, read while it does not serve.
    round_trips: milliseconds to each node. choice: of the image. barred: etcd refuses Patroni's user.
    """

    pid: int = 0
    age: float = 0.0
    postmaster: int = 0
    given: Given = field(default_factory=Given)
    files: Mapping[str, str] = field(default_factory=dict, repr=False)
    disk: Disk = field(default_factory=Disk)
    stored: Stored = field(default_factory=lambda: Stored({}))
    no_etcd: str = ""
    answers: Mapping[str, Answer] = field(default_factory=dict)
    closed: tuple[str, ...] = ()
    server: Server = field(default_factory=Server)
    last_error: str = ""
    long_log: bool = False
    etcd_heir: str = ""
    strays: tuple[str, ...] = ()
    now: float = 0.0
    others: Mapping[str, InForce] = field(default_factory=dict, repr=False)
    major: int = 0
    choice: Choice = field(default_factory=Choice)
    barred: bool = False
    round_trips: Mapping[str, int] = field(default_factory=dict, compare=False)

    @property
    def paused(self) -> bool:
        """Has a person told Patroni to leave PostgreSQL alone?"""
        return any(answer.paused for answer in self.answers.values()) if self.no_etcd else bool(self.stored.document(CONFIG).get("pause"))


@dataclass(frozen=True)
class Desired:
    """What OpenSVC wants.

    addresses: of all nodes of the cluster. etcd: node or host -> host:port. staying: other nodes that run or start an instance.
    waiting: nodes that were never provisioned. dead: nodes without a heartbeat. silent: nodes that the follower finds silent.
    restarts: the agent would start again what dies here. last: every other instance is being purged.
    owner: this service among those of all clusters. scheduled: OpenSVC takes backups of it.
    """

    verb: Verb
    config: Config
    local: str
    scope: tuple[str, ...]
    addresses: Mapping[str, str]
    etcd: Mapping[str, str]
    staying: tuple[str, ...] = ()
    waiting: tuple[str, ...] = ()
    dead: tuple[str, ...] = ()
    silent: tuple[str, ...] = ()
    restarts: bool = False
    last: bool = False
    owner: str = ""
    scheduled: bool = False

    @property
    def nodes_to_ask(self) -> tuple[str, ...]:
        """The nodes that may answer. One without a heartbeat may: its agent alone may be down."""
        return tuple(node for node in dict.fromkeys((*self.scope, self.local)) if node in self.addresses and node not in self.silent)
