"""PgBouncer as it is and as it should be, and the text of its files. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field
from typing import Dict

from osvc_ha.planner.frozen import frozen
from osvc_ha.planner.types import Verb

from .config import INI, USERS, Config

MARK = "; Written by osvc_ha. Edits are lost; use the keyword `options`.\n"
# It runs as the superuser in the client's database, whose owner sets the search_path. So every name has its schema.
LOOKUP = (
    "SELECT rolname, rolpassword FROM pg_catalog.pg_authid WHERE rolname OPERATOR(pg_catalog.=) $1"
    " AND coalesce(rolvaliduntil OPERATOR(pg_catalog.>) pg_catalog.now(), true)"
)


@frozen
class Actual:
    """unfit: what is wrong with the password's file. silent, no_server: why its console, or the listener, does not answer."""

    pid: int
    files: Mapping[str, str] = field(repr=False)
    password: str = field(repr=False)
    unfit: str = ""
    silent: str = ""
    no_server: str = ""


@frozen
class Desired:
    """address: this node's; "" while no agent answers."""

    verb: Verb
    config: Config
    address: str


def files(password: str, desired: Desired) -> Dict[str, str]:
    """Name -> text."""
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
        **dict(one.partition("=")[::2] for one in config.options),
    }
    lines = "".join(f"{name} = {value}\n" for name, value in settings.items())
    quoted = password.replace('"', '""')
    return {
        USERS: f'{MARK}"{config.role}" "{quoted}"\n',
        INI: f"{MARK}[databases]\n* = host={desired.address} port={config.server_port}\n[pgbouncer]\n{lines}",
    }
