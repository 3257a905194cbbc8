"""PgBouncer as it is and as it should be, and the text of its files. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from osvc_ha.planner.types import Verb

from .config import INI, USERS, Config

MARK = "; Written by osvc_ha. Edits are lost; use the keyword `options`.\n"
# It runs as the superuser in the client's database, whose owner sets the search_path. So every name has its schema.
LOOKUP = (
    "SELECT rolname, rolpassword FROM pg_catalog.pg_authid WHERE rolname OPERATOR(pg_catalog.=) $1"
    " AND coalesce(rolvaliduntil OPERATOR(pg_catalog.>) pg_catalog.now(), true)"
)
# From this version on, a statement that a client has prepared follows it to the next server.
PREPARES = (1, 21)
PREPARED = "max_prepared_statements"


@dataclass(frozen=True)
class Actual:
    """Describes PgBouncer as it is.

    unfit: what is wrong with the password's file. silent, no_server: why its console, or the listener, does not answer.
    version: of the process, else of the program; empty when it is unknown. in_force: the settings that its console shows.
    """

    pid: int
    files: Mapping[str, str] = field(repr=False)
    password: str = field(repr=False)
    unfit: str = ""
    silent: str = ""
    no_server: str = ""
    version: tuple[int, ...] = ()
    in_force: Mapping[str, str] = field(default_factory=dict, repr=False)


@dataclass(frozen=True)
class Desired:
    """Describes PgBouncer as it should be. address: this node's; "" while no agent answers."""

    verb: Verb
    config: Config
    address: str


def pooling(version: tuple[int, ...], config: Config) -> dict[str, object]:
    """Return the settings that depend on the version, and the keyword `options` over them."""
    found: dict[str, object] = {"pool_mode": "session" if config.pool_mode == "session" else "transaction", PREPARED: 200}
    if config.pool_mode == "auto" and version < PREPARES:
        # Each client then holds a server. With the default of 20, the next client would wait although PostgreSQL has room.
        found.update(pool_mode="session", default_pool_size=100)
    found.update(option.partition("=")[::2] for option in config.options)
    # An older one does not start with a setting that it does not know.
    return {name: value for name, value in found.items() if name != PREPARED or version >= PREPARES}


def files(actual: Actual, desired: Desired) -> dict[str, str]:
    """Map each name to text."""
    config = desired.config
    settings = {
        "listen_addr": desired.address,
        "listen_port": config.port,
        "unix_socket_dir": "",
        "server_tls_sslmode": "prefer",
        "auth_type": "scram-sha-256",
        "auth_file": config.file(USERS),
        "auth_user": config.role,
        "auth_query": LOOKUP,
        "admin_users": config.role,
        "pool_mode": config.pool_mode,
        "max_client_conn": 1000,
        "ignore_startup_parameters": "extra_float_digits",
        # After a failed connection it refuses clients for so long: 15 s by default, much longer than a failover.
        "server_login_retry": 0.2,
        **dict.fromkeys(("log_connections", "log_disconnections", "log_stats"), 0),
        **pooling(actual.version, config),
    }
    lines = "".join(f"{name} = {value}\n" for name, value in settings.items())
    quoted = actual.password.replace('"', '""')
    return {
        USERS: f'{MARK}"{config.role}" "{quoted}"\n',
        INI: f"{MARK}[databases]\n* = host={desired.address} port={config.server_port}\n[pgbouncer]\n{lines}",
    }
