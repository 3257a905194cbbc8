"""The keywords of a postgres resource, and what they parse to. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace

from osvc_ha.planner import keyword
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.keyword import ACCOUNT, CLIENT, LOCALE, shaped
from osvc_ha.planner.reader import read
from osvc_ha.planner.values import address, is_address

LISTEN = re.compile(r"[][A-Za-z0-9.:*_-]+\Z")
# sockaddr_un takes 107 characters.
LONGEST_SOCKET_DIR = 107 - len("/.s.PGSQL.65535.lock")
# A start on agent 3 has ten minutes (agents/v3.py, TIMEOUTS); when it is cut off, the agent ends the server, and with it the recovery.
LONGEST_WAIT = 540.0


def _listen(written: str) -> str:
    """Return an address in one spelling; names and * as they are."""
    return address(written) if is_address(written) else shaped(LISTEN, "addresses, separated by commas")(written)


@dataclass(frozen=True)
class Config:
    """The keywords. The password file is named here, never read here."""

    path: str = keyword.service("The service this is a resource of, as namespace/kind/name.")
    directory: str = keyword.folder("The data directory, on the service's own volume.", required=True)
    config_file: str = keyword.file("Its postgresql.conf, where that is not in the data directory: Debian's, the same on every node.")
    mount: str = keyword.folder(
        "The mount point of that volume: nothing is started, made or removed unless it is mounted. Empty: not checked."
    )
    port: int = keyword.number("The port, and the name of the socket.", 5432, 1, 65535)
    listen: tuple[str, ...] = keyword.many("Addresses to listen on, separated by commas; * for all.", _listen, "*", ",")
    socket_dir: str = keyword.folder("Where its socket is.", "/var/run/postgresql")
    user: str = keyword.account("The account that owns the data and runs the server, with the same uid on every node.", "postgres")
    role: str = keyword.text(
        "The role that is asked for the status; provisioning makes it the superuser. Empty: the account's name.", ACCOUNT, "a role"
    )
    database: str = keyword.text("The database in which it is asked.", ACCOUNT, "a database", "postgres")
    password_file: str = keyword.file(
        "A file (mode 0600) with the role's password: set by provisioning, used where pg_hba.conf asks for one."
    )
    programs: str = keyword.folder_or_auto(
        "The directory of postgres, initdb and psql. auto: those of the data's version, else the newest.", "/usr/lib/postgresql/15/bin"
    )
    log: str = keyword.file("What the server prints.", "/var/log/osvc_ha/postgres/<namespace>.<service>.log", derived=True)
    ready_timeout: float = keyword.seconds(
        "Seconds a start waits for a server that does not get on. A crash recovery that does may take longer.", 300, 1, 86_400
    )
    stop_timeout: float = keyword.seconds("Seconds a fast stop may take; then an immediate one follows.", 60, 1, 3600)
    locale: str = keyword.text(
        "For provisioning: the locale. One that sorts alike on every node, or indexes break.",
        LOCALE,
        "a locale, such as C.UTF-8",
        "C.UTF-8",
    )
    clients: tuple[str, ...] = keyword.many(
        "For provisioning: who may log in by password, as addresses of pg_hba.conf, separated by spaces.",
        shaped(CLIENT, "addresses, such as samenet or 10.0.0.0/8"),
        "samenet",
    )
    remove_data: bool = keyword.flag("true: unprovisioning removes the data directory. false: it stays.")

    @property
    def socket(self) -> str:
        """Its unix socket."""
        return f"{self.socket_dir}/.s.PGSQL.{self.port}"

    @property
    def longest_wait(self) -> float:
        """After so many seconds a start ends well though the server still recovers, as long as it gets on."""
        return max(LONGEST_WAIT, self.ready_timeout)


KEYWORDS = keyword.keywords_of(Config)


def parse(keywords: Mapping[str, str]) -> Config:
    """Convert keywords as strings to Config. ConfigError names the service, the keyword and the value."""
    config = read(Config, keywords)
    log = config.log or f"/var/log/osvc_ha/postgres/{_short(config.path)}.log"
    config = replace(config, role=config.role or config.user, log=log)
    _judge(config)
    return config


def _short(path: str) -> str:
    """Convert ``prod/svc/pg`` to ``prod.pg``."""
    parts = path.split("/")
    return f"{parts[0]}.{parts[-1]}" if len(parts) > 1 else path


def _judge(config: Config) -> None:
    who = f"service {config.path}"
    if config.mount and not config.directory.startswith(f"{config.mount}/"):
        # PostgreSQL's own advice (initdb): lost+found would be in it, and an empty mount point would look like lost data.
        raise ConfigError(f"{who}: directory={config.directory} is not a folder below mount={config.mount}; name one")
    if len(config.socket_dir) > LONGEST_SOCKET_DIR:
        raise ConfigError(f"{who}: socket_dir={config.socket_dir} leaves no room for a socket; use at most {LONGEST_SOCKET_DIR} characters")
