"""A drill's numbers in PostgreSQL."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from osvc_ha.host import Host
from osvc_ha.machine import extras
from osvc_ha.machine.secret_files import read_password
from osvc_ha.planner.errors import ConfigError

from .parts import SCRATCH

try:
    import psycopg
except ImportError as error:
    raise ConfigError(f"psycopg is missing; install it: {extras.command('patroni')}") from error

ERRORS = (psycopg.Error,)


class Table:
    """A Store. config: with `role` and `password_file`."""

    def __init__(self, config: Any, address: str, port: int, seconds: float, host: Host) -> None:
        login: Any = {"user": config.role, "password": read_password(config.password_file, host), "dbname": "postgres"}
        # A node without power closes no connection.
        login.update(keepalives_idle=1, keepalives_interval=1, tcp_user_timeout=int(3000 * seconds))
        self._session = psycopg.connect(
            host=address, port=port, connect_timeout=int(seconds), autocommit=True, prepare_threshold=None, **login
        )

    def prepare(self) -> None:
        """Create it."""
        self._session.execute(f"CREATE TABLE {SCRATCH} (number int PRIMARY KEY)")

    def write(self, number: int) -> None:
        """One commit."""
        self._session.execute(f"INSERT INTO {SCRATCH} VALUES (%s)", (number,))

    def newest(self, count: int) -> Iterable[int]:
        """Empty without the table."""
        try:
            return [row[0] for row in self._session.execute(f"TABLE {SCRATCH} ORDER BY 1 DESC LIMIT %s", (count,))]
        except psycopg.errors.UndefinedTable:
            return ()

    def drop(self) -> None:
        """Drop it."""
        self._session.execute(f"DROP TABLE IF EXISTS {SCRATCH}")

    def close(self) -> None:
        """End the session."""
        self._session.close()
