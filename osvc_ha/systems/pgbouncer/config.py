"""The keywords of a PgBouncer. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from osvc_ha.cluster.types import short_name
from osvc_ha.planner import keyword
from osvc_ha.planner.reader import read

INI = "pgbouncer.ini"
USERS = "users.txt"
LOG = "pgbouncer.log"


@dataclass(frozen=True)
class Config:
    """How PgBouncer runs on this node."""

    path: str = keyword.service("The service that this is a resource of.")
    port: int = keyword.number("The port for clients, at the node's address.", 6432, 1, 65535)
    server_port: int = keyword.number("The port of this node's listener that leads to the primary.", 15432, 1, 65535)
    role: str = keyword.text(
        "PostgreSQL's superuser. It looks up clients' passwords, and may pause.", keyword.ACCOUNT, "a role", "postgres"
    )
    password_file: str = keyword.file("A file (mode 0600) with its password.", required=True)
    pool_mode: str = keyword.choice(
        "When a client gives its server back. Sessions are cut by a move. auto: transaction from PgBouncer 1.21 on, else session.",
        "transaction",
        "session",
        "auto",
    )
    options: tuple[str, ...] = keyword.many(
        "More of PgBouncer's settings, as NAME=VALUE separated by spaces, such as `default_pool_size=50`. They win over ours.",
        keyword.shaped(re.compile(r"[a-z_]+=\S*\Z"), "NAME=VALUE"),
    )
    directory: str = keyword.folder("Its settings and its log.", "/var/lib/osvc_ha/pgbouncer/<namespace>.<service>", derived=True)
    user: str = keyword.account("The account that it runs as.", "postgres")
    pgbouncer: str = keyword.program("The program.", "pgbouncer")
    psql: str = keyword.program("The program that asks for its status.", "psql")
    ready_timeout: float = keyword.seconds("Seconds that it may take to answer after its start.", 30, 1, 500)

    def file(self, name: str) -> Path:
        """Return one of the files named above."""
        return Path(self.directory, name)


KEYWORDS = keyword.keywords_of(Config)


def parse(keywords: Mapping[str, str]) -> Config:
    """Convert keywords as strings to Config."""
    config = read(Config, keywords)
    return replace(config, directory=config.directory or f"/var/lib/osvc_ha/pgbouncer/{short_name(config.path)}")
