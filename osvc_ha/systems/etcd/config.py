"""The keywords of an etcd member, and where its files are. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from osvc_ha.cluster.types import short_name
from osvc_ha.planner import keyword
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.reader import read
from osvc_ha.planner.values import Tls, joined

DATA = "data"
SNAPSHOTS = "snapshots"
LOG = "etcd.log"
IDENTITY = "cluster-id"
CA = "ca.pem"
MEMBER = "member.pem"
# With logins: the certificate that gives no rights, and the user root's certificate and password.
CLIENT = "client.pem"
ROOT_CERT = "root.pem"
ROOT_PASSWORD = "root.password"
# The common name of the members' certificates. etcd's JSON gateway shows that certificate for its clients, so it must not be a user.
MEMBERS = "osvc_ha-etcd"


@dataclass(frozen=True)
class Config:
    """How etcd runs on this node."""

    path: str = keyword.service("The service that this is a resource of. Its nodes are the members.")
    port: int = keyword.number("The port for clients, at the node's address.", 2379, 1, 65535)
    peer_port: int = keyword.number("The port for the other members. It cannot be changed afterwards.", 2380, 1, 65535)
    directory: str = keyword.folder(
        "Data, snapshots, certificates and log. Unprovisioning removes them.", "/var/lib/osvc_ha/etcd/<namespace>.<service>", derived=True
    )
    user: str = keyword.account("The account that etcd runs as. Empty: root.")
    etcd: str = keyword.program("The server.", "etcd")
    etcdctl: str = keyword.program("The program that saves snapshots.", "etcdctl")
    password_file: str = keyword.file(
        "A file (mode 0600) with 32 or more random characters, the same on every node. The certificates for TLS are made from it."
    )
    tls_cert: str = keyword.file("In place of those: a PEM file with a certificate for this node's address, as a server and as a client.")
    tls_key: str = keyword.file("Its key. The account has to be able to read it.", required_with="tls_cert")
    tls_ca: str = keyword.file("The CA. Whoever has a certificate from it may read and write all keys.", required_with="tls_cert")
    allow_no_password: bool = keyword.flag("true: without `password_file` and `tls_cert`, everybody may read and write, in plain text.")
    logins: bool = keyword.flag("true: each client is a user with keys of its own. Needs `password_file`. It cannot be changed afterwards.")
    election_timeout: int = keyword.number("Milliseconds without a leader before an election.", 1000, 100, 50_000, unit="ms")
    quota_mb: int = keyword.number("The size of the database at which etcd refuses writes.", 2048, 1, 8192, unit="MB")
    history: float = keyword.seconds("Seconds after which old revisions are compacted.", 3600, 1, 31_536_000)
    snapshots: int = keyword.number("How many daily snapshots each node keeps, and how many from before membership changes.", 7, 1, 1000)
    ready_timeout: float = keyword.seconds("Seconds that each step of a start may take.", 60, 1, 3600)

    def file(self, name: str) -> Path:
        """Return one of the files named above."""
        return Path(self.directory, name)

    def member(self, node: str) -> str:
        """Return the name of a node's member. The service is in it, so that another etcd on the same port is not taken for ours."""
        return f"{short_name(self.path)}@{node}"

    def url(self, address: str, port: int) -> str:
        """Return the URL of a member."""
        return f"http{'s' if self.tls_files else ''}://{joined(address, port)}"

    @property
    def issues(self) -> bool:
        """Are the certificates made here?"""
        return bool(self.password_file) and not self.tls_cert

    @property
    def tls_files(self) -> Tls | None:
        """The files of CA, certificate and key; None without TLS."""
        if self.issues:
            return Tls(*(str(self.file(name)) for name in (CA, MEMBER, MEMBER)))
        return Tls(self.tls_ca, self.tls_cert, self.tls_key) if self.tls_cert else None


KEYWORDS = keyword.keywords_of(Config)


def parse(keywords: Mapping[str, str]) -> Config:
    """Convert keywords as strings to Config. ConfigError names the service, the keyword and the value."""
    config = read(Config, keywords)
    if config.port == config.peer_port:
        raise ConfigError(f"service {config.path}: peer_port={config.port} is the port for clients; choose another")
    if config.logins and not config.issues:
        raise ConfigError(f"service {config.path}: logins=true needs password_file; without it, or with tls_cert, set logins=false")
    return replace(config, directory=config.directory or f"/var/lib/osvc_ha/etcd/{short_name(config.path)}")
