"""The keywords of a Patroni member, and where its files are. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from osvc_ha.cluster import own_images
from osvc_ha.cluster.types import full_path, short_name
from osvc_ha.planner import keyword
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.keyword import ACCOUNT, CLIENT, LOCALE, shaped
from osvc_ha.planner.reader import read
from osvc_ha.planner.values import endpoint

SCOPE = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}\Z")
YML = "patroni.yml"
LOG = "patroni.log"
STARTED = "started"
ETCD_CA = "etcd-ca.pem"
ETCD_CERT = "etcd.pem"
TLS_CA = "ca.pem"
TLS_CERT = "server.pem"
BACKUP_LOG = "backup.log"
# The account owns HOME, because Patroni renames and removes the data directory itself.
HOME = "postgres"
DATA = "postgres/data"
# With an image: which one runs here, and the folder of the files that its container needs.
IMAGE = "image.json"
SCRIPTS = "scripts"
# Seconds. A replica asks the leader for a word after half of them, so an idle one hears nothing for two seconds.
SILENCE = 4.0


def _silence(written: str, others: Mapping[str, Any]) -> float:
    if written != keyword.AUTO:
        return float(keyword.whole(written, 0, 3600))
    return SILENCE if others.get("synchronous", Config.synchronous) else 0.0


@dataclass(frozen=True)
class Config:
    """How Patroni runs on this node."""

    path: str = keyword.service("The service that this is a resource of. Its nodes are the members.")
    scope: str = keyword.text("Patroni's name of the cluster, in etcd.", SCOPE, "a name", "<namespace>.<service>", derived=True)
    port: int = keyword.number("PostgreSQL's port, at the node's address.", 5432, 1, 65535)
    rest_port: int = keyword.number("The port of Patroni's REST API.", 8008, 1, 65535)
    directory: str = keyword.folder(
        "patroni.yml, the log, and the data in `postgres/data`.", "/var/lib/osvc_ha/patroni/<namespace>.<service>", derived=True
    )
    launch: bool = keyword.flag("true: Patroni is a process of the node. false: a container runs and configures it, as Spilo does.", True)
    patroni: str = keyword.program("The program. A name is looked for beside osvc-ha first.", "patroni")
    programs: str = keyword.folder_or_auto(
        "The directory of PostgreSQL's programs, psql among them. auto: those of the data's version, else the newest.",
        "/usr/lib/postgresql/15/bin",
    )
    socket_dir: str = keyword.folder("Where PostgreSQL's socket is.", "/var/run/postgresql")
    user: str = keyword.account("The account that runs Patroni and PostgreSQL.", "postgres")
    image: str = own_images.declare_image(
        "An image with PostgreSQL. Patroni then runs in its container, and `programs`, `socket_dir` and `user` are not used.", "postgres:17"
    )
    engine: str = own_images.declare_engine()
    uid: int = own_images.declare_uid()
    run_args: tuple[str, ...] = own_images.declare_run_args()
    role: str = keyword.text("PostgreSQL's superuser.", ACCOUNT, "a role", "postgres")
    password_file: str = keyword.file("A file (mode 0600) with the password of that role and of the one for replication.", required=True)
    clients: tuple[str, ...] = keyword.many(
        "Who may log in by password beside the cluster's nodes, as addresses of pg_hba.conf, separated by spaces.",
        shaped(CLIENT, "an address, such as samenet or 10.0.0.0/8"),
    )
    locale: str = keyword.text("The locale of a new database. Every node needs it.", LOCALE, "a locale, such as C.UTF-8", "C.UTF-8")
    settings: str = keyword.file("A YAML file in the form of patroni.yml, merged over ours and kept in force. The same on every node.")
    etcd: str = keyword.service("The service of etcd.", "<namespace>/svc/etcd", required=False)
    etcd_port: int = keyword.number("Its port for clients.", 2379, 1, 65535)
    etcd_hosts: tuple[tuple[str, int], ...] = keyword.many(
        "In place of that service: members of an etcd that runs elsewhere, as host:port, separated by spaces.", endpoint
    )
    etcd_ca: str = keyword.file("A PEM file with the CA of etcd. Empty: no TLS.")
    etcd_cert: str = keyword.file("A PEM file with a client certificate for etcd, and its key.")
    etcd_root: str = keyword.file("For an etcd with logins: a file with root's password. Patroni gets a user for its own keys alone.")
    tls: bool = keyword.flag(
        "true: PostgreSQL and the REST API require TLS, and members verify each other. Change it while all are stopped."
    )
    tls_ca: str = keyword.file("A PEM file with the CA of the members. Required with tls.", required_with="tls")
    tls_cert: str = keyword.file(
        "A PEM file with a certificate for this node's address, and its key. Required with tls.", required_with="tls"
    )
    synchronous: bool = keyword.flag("true: a commit waits for one replica. false: a failover can lose acknowledged commits.", True)
    ttl: int = keyword.number("Seconds after which a silent leader is replaced.", 20, 20, 3600, unit="s")
    loop_wait: int = keyword.number("Seconds between two checks of Patroni.", 2, 1, 600, unit="s")
    retry_timeout: int = keyword.number("Seconds for which Patroni tries etcd before it gives up.", 5, 3, 600, unit="s")
    node_silence: float = keyword.dependent(
        "Seconds after which a majority frees the key of a leader whose node is silent. 0 or empty: wait for `ttl`. "
        f"auto: {SILENCE:g} with synchronous=true, else 0.",
        _silence,
        0.0,
        "number",
        least=0,
        most=3600,
        unit="s",
        choices=(keyword.AUTO,),
    )
    grace: int = keyword.number("Seconds for which WAL is kept for a member that is gone (Patroni 4).", 1800, 0, 2_592_000, unit="s")
    wal_keep_mb: int = keyword.number("The most WAL that is kept for one replica.", 10240, 1, 10_000_000, unit="MB")
    pgbackrest_config: str = keyword.file(
        "pgBackRest's configuration, with a repository that all nodes share. Empty: backups are tar files."
    )
    stanza: str = keyword.text("The stanza of pgBackRest that this service writes to.", SCOPE, "a name", "<scope>", derived=True)
    pooler_port: int = keyword.number("The port of PgBouncer on the members' nodes, which a planned move pauses. 0: none.", 0, 0, 65535)
    ready_timeout: float = keyword.seconds("Seconds that a start waits. A member that still copies data then is a warning.", 120, 1, 500)
    handover_timeout: float = keyword.seconds("Seconds that a leader's stop waits for a replica that can take over.", 15, 1, 60)
    stop_timeout: float = keyword.seconds("Seconds that a fast shutdown may take; then an immediate one follows.", 60, 1, 3600)
    allow_stop_without_handover: bool = keyword.flag("true: stop also while no replica can take over, or Patroni is paused.")
    remove_data: bool = keyword.flag("true: unprovisioning removes the data directory. false: it stays.")

    def file(self, name: str) -> Path:
        """Return one of the files named above."""
        return Path(self.directory, name)

    def program(self, name: str) -> str:
        """Return one of PostgreSQL's programs. A container has them on its PATH."""
        return name if self.image else f"{self.programs}/{name}"

    @property
    def replicator(self) -> str:
        """The role for replication. Data that comes with an image may have its own `replicator`."""
        return "osvc_ha_replicator" if self.image else "replicator"

    def patronictl(self, words: str) -> str:
        """Return a command for a message."""
        return f"`patronictl -c {self.file(YML)} {words}`" if self.launch else f"`patronictl {words}`"


KEYWORDS = keyword.keywords_of(Config)


def parse(keywords: Mapping[str, str]) -> Config:
    """Convert keywords as strings to Config. ConfigError names the service, the keyword and the value."""
    config = read(Config, keywords)
    who = f"service {config.path}"
    name = short_name(config.path)
    least = config.loop_wait + 2 * config.retry_timeout
    if config.ttl < least:
        raise ConfigError(f"{who}: ttl={config.ttl} is below loop_wait + 2 * retry_timeout; set it to {least} or more")
    if config.node_silence and not config.synchronous:
        raise ConfigError(f"{who}: node_silence={config.node_silence:g} would let two nodes take writes; set synchronous=true")
    if config.image and not config.launch:
        raise ConfigError(f"{who}: image={config.image} needs launch=true; with launch=false, name the image in the container's resource")
    directory = config.directory or f"/var/lib/osvc_ha/patroni/{name}"
    if config.image:
        config = replace(config, user=own_images.choose_user(config.path, config.uid), socket_dir=f"{directory}/{HOME}", programs="")
    return replace(
        config,
        tls_ca=config.tls_ca if config.tls else "",
        tls_cert=config.tls_cert if config.tls else "",
        scope=config.scope or name,
        stanza=config.stanza or config.scope or name,
        directory=directory,
        etcd=full_path(config.etcd or f"{full_path(config.path).partition('/')[0]}/svc/etcd"),
    )
