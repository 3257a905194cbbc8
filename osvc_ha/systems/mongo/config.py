"""The keywords of a mongo resource, and what they parse to. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace

from osvc_ha.cluster import own_images
from osvc_ha.cluster.seedlist import SEEDLISTS
from osvc_ha.planner import keyword
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.reader import read
from osvc_ha.planner.values import Tls

# A name in a connection string, a TXT record and a configuration file, unquoted.
NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}\Z")
DOMAIN = re.compile(r"\w([\w-]*\w)?(\.\w([\w-]*\w)?)*\.?\Z", re.ASCII)
BIND = re.compile(r"[\w.:*[\]-]+(,[\w.:[\]-]+)*\Z", re.ASCII)
COPIED = ("keyfile", "tls_ca", "tls_cert_key")
"""Keywords of files that mongod itself reads."""
# mongod takes an IPv6 address without them.
NO_BRACKETS = str.maketrans("", "", "[]")
# sockaddr_un.sun_path, less /mongodb-65535.sock and the final zero.
LONGEST_DIRECTORY = 108 - len("/mongodb-65535.sock") - 1
# How long a record may be answered after it was asked to go: its TTL, 60 s by default, and what the writer needs. A client that finds
# a member which has gone asks the others.
WITHDRAW_SECONDS = 90.0


@dataclass(frozen=True)
class Config:
    """The keywords. ``cache_mb`` and ``oplog_mb`` are None for ``auto``. Keyfile and password file are named here, never read here."""

    path: str = keyword.service("The service whose instances form the replica set, as namespace/kind/name.")
    replica_set: str = keyword.text(
        "The name of the replica set. It cannot be changed afterwards.",
        NAME,
        "letters, digits, dot, dash and underscore, 63 at most",
        "<the service's name>",
        derived=True,
    )
    port: int = keyword.number("The port of mongod, the same on every node.", 27017, 1, 65535)
    domain: str = keyword.text(
        "Members are named <node>.<domain>; members and clients both have to resolve that. Empty: by the node label "
        "osvc_ha_address where that is a name, else by the node's own name. Where that label is an address, a domain is needed.",
        DOMAIN,
        "a domain, such as db.example.com",
    )
    allow_addresses: bool = keyword.flag(
        "true: a member may be named by an IP address. It then has to be renamed when that address changes."
    )
    bind: str = keyword.text(
        "Where mongod listens, separated by commas.",
        BIND,
        "addresses or names separated by commas",
        "<the member's name>,localhost",
        derived=True,
    )
    keyfile: str = keyword.file(
        "The file (mode 0400 or 0600, of mongod's user) by which members know each other, the same on every node. Empty: no login."
    )
    username: str = keyword.user("The user osvc_ha logs in as; created with the set, with the role root. Needs keyfile.")
    password_file: str = keyword.file("A file (mode 0600) with that user's password.")
    auth_source: str = keyword.text("The database that holds that user; also what clients are told.", NAME, "a database name", "admin")
    tls: bool = keyword.flag("mongod requires TLS of everybody, and osvc_ha speaks it.")
    tls_ca: str = keyword.file("The CA that signed the members' certificates. Required with tls.", required_with="tls")
    tls_cert_key: str = keyword.file(
        "One PEM file (mode 0400 or 0600) with certificate and key, presented by mongod and by osvc_ha. Required with tls.",
        required_with="tls",
    )
    directory: str = keyword.folder(
        "Where mongod's configuration, data, log, socket and pid file go. A purge moves the data to `purged`, and removes the rest.",
        "/var/lib/osvc_ha/mongo/<replica_set>",
        derived=True,
    )
    launch: bool = keyword.flag("true: start and stop mongod. false: OpenSVC or a container runs it, and start waits for it.", True)
    user: str = keyword.user(
        "The account that mongod runs as, and that gets the directory and copies of keyfile and TLS files there. Empty: that of the agent, "
        "root. Not with launch=false."
    )
    mongod: str = keyword.program("The mongod program.", "mongod")
    image: str = own_images.declare_image(
        "The id of an image with `mongod`. It then runs in a container, and `user` is not used.", "sha256:…"
    )
    engine: str = own_images.declare_engine()
    uid: int = own_images.declare_uid()
    run_args: tuple[str, ...] = own_images.declare_run_args()
    settings: str = keyword.file("A YAML file in the form of mongod.conf, for what no keyword sets. It holds from the next start on.")
    cache_mb: int | None = keyword.number_or_auto(
        "WiredTiger's cache in MB. auto: mongod's own choice, half of the machine's memory less 1 GB; name a number "
        "where other programs run.",
        256,
        10_000_000,
        unit="MB",
    )
    # mongod's own bounds: it refuses less than 990 MB.
    oplog_mb: int | None = keyword.number_or_auto(
        "The size of a new member's oplog in MB. auto: mongod's own choice, 5 % of the disk.", 990, 10_000_000, unit="MB"
    )
    quiet: bool = keyword.flag("true: connections that begin or end are not logged; HAProxy's checks make 1800 such lines a minute.", True)
    log_mb: int = keyword.number(
        "MB of mongod.log after which the follower makes it mongod.log.1, over the one before. 0: somebody else rotates it.",
        100,
        0,
        1_000_000,
        unit="MB",
    )
    election_timeout: int = keyword.number(
        "Milliseconds without a primary after which an election begins. Written when the set begins.", 5200, 500, 600_000, unit="ms"
    )
    prefer_first: bool = keyword.flag(
        "true: priorities follow the order of the scope, so the first node takes the primary's role back when it returns. "
        "That can undo writes with w:1. false: all are equal, and a primary stays where it is.",
        False,
    )
    node_silence: float = keyword.seconds(
        "Seconds for which the primary's node may be silent. After that, and if a majority has not heard from it either, the others are "
        "asked to replace it at once. 0: never.",
        2,
        0,
        3600,
    )
    max_lag: float = keyword.seconds("Seconds a new member may be behind the primary when it gets its vote.", 10, 1, 3600)
    ready_timeout: float = keyword.seconds(
        "Seconds that start waits while a new member makes no progress. After that, the follower gives the member its vote.",
        120,
        1,
        86_400,
    )
    catch_up: int = keyword.number("Seconds in which a secondary may catch up before the primary steps down.", 10, 1, 3600, unit="s")
    step_down: int = keyword.number(
        "Seconds for which a primary that stepped down does not stand for election again.", 60, 1, 86_400, unit="s"
    )
    allow_stop_without_handover: bool = keyword.flag("true: stop a primary even if no secondary can take over.")
    grace: float = keyword.seconds(
        "Seconds a member has to be gone before it is removed from the set; 90 at least with srv.", 300, 1, 31_536_000
    )
    seedlists: str = keyword.file("The directory where the follower tells the members, for the dns system on this node.", str(SEEDLISTS))
    srv: str = keyword.text(
        "The host in clients' mongodb+srv://<host>/. Unprovisioning waits, for 90 s at most, until its SRV names this node no more.",
        DOMAIN,
        "a host name, such as db.ha.example.com",
    )

    @property
    def data(self) -> str:
        """storage.dbPath."""
        return f"{self.directory}/data"

    @property
    def home(self) -> str:
        """Where mongod writes beside its data. A container cannot change the rest of the directory, in which root works."""
        return f"{self.directory}/container" if self.image else self.directory

    @property
    def log(self) -> str:
        """systemLog.path."""
        return f"{self.home}/mongod.log"

    def named(self, keyword: str) -> str:
        """Return the path of a file of that keyword as mongod has it: a copy where it runs as a user who cannot read root's;
        "" for none.
        """
        file = str(getattr(self, keyword))
        return f"{self.directory}/{keyword}.copy" if file and self.user else file

    @property
    def socket(self) -> str:
        """The unix socket of a mongod that osvc_ha started: local whatever mongod listens on, so the localhost exception holds there."""
        return f"{self.directory}/mongodb-{self.port}.sock"

    @property
    def tls_files(self) -> Tls | None:
        """The files that the keywords name; None without TLS."""
        return Tls(self.tls_ca, self.tls_cert_key, self.tls_cert_key) if self.tls else None


KEYWORDS = keyword.keywords_of(Config)


def parse(keywords: Mapping[str, str]) -> Config:
    """Convert keywords as strings to Config. ConfigError names the service, the keyword and the value."""
    config = read(Config, keywords)
    replica_set = config.replica_set or config.path.rsplit("/", 1)[-1]
    if not NAME.match(replica_set):
        raise ConfigError(f"service {config.path}: a replica set cannot have its name; set replica_set")
    config = replace(
        config,
        replica_set=replica_set,
        domain=config.domain.rstrip("."),
        bind=config.bind.translate(NO_BRACKETS),
        directory=config.directory or f"/var/lib/osvc_ha/mongo/{replica_set}",
        # Whoever runs a container decides on its account.
        user=(own_images.choose_user(config.path, config.uid) if config.image else config.user) if config.launch else "",
        srv=config.srv.rstrip("."),
    )
    _refuse_contradictions(config)
    return config


def _refuse_contradictions(config: Config) -> None:
    who = f"service {config.path}"
    if config.image and not config.launch:
        raise ConfigError(f"{who}: image={config.image} needs launch=true; with launch=false, name the image in the container's resource")
    if config.username and not config.password_file:
        raise ConfigError(f"{who}: username={config.username} without password_file; name the file with its password")
    if config.username and not config.keyfile:
        raise ConfigError(f"{who}: username={config.username} without keyfile; set keyfile, by which the members log in to each other")
    if config.keyfile and not config.username:
        raise ConfigError(f"{who}: keyfile={config.keyfile} without username; osvc_ha could not log in to what it started")
    # replSetStepDown refuses a catch-up period that is longer than the time for which the old primary steps aside.
    if config.catch_up >= config.step_down:
        raise ConfigError(f"{who}: catch_up={config.catch_up} is not below step_down={config.step_down}; MongoDB refuses that")
    if config.srv and config.grace < WITHDRAW_SECONDS:
        raise ConfigError(
            f"{who}: grace={config.grace:g} is below {WITHDRAW_SECONDS:g} with srv={config.srv}; raise grace, "
            "because DNS may name a removed member for that long"
        )
    if len(config.directory) > LONGEST_DIRECTORY:
        raise ConfigError(
            f"{who}: directory={config.directory!r} is longer than {LONGEST_DIRECTORY} characters, too long for a socket in it"
        )
