"""A drill's numbers in PostgreSQL."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from osvc_ha.host import Host
from osvc_ha.machine import extras
from osvc_ha.machine.secret_files import read_password
from osvc_ha.planner.errors import ConfigError
from osvc_ha.plugins.drills import SCRATCH

try:
    import psycopg
except ImportError as error:
    raise ConfigError(f"psycopg is missing; install it: {extras.command('patroni')}") from error

ERRORS = (psycopg.Error,)


class Table:
    """The Store for PostgreSQL. client: tells the rows of several writers apart. options: as psycopg takes them."""

    def __init__(self, name: str = SCRATCH, client: str = "", **options: Any) -> None:
        self._name = name
        self._client = client
        # No prepared statements: a pooler changes the server under them.
        self._session = psycopg.connect(autocommit=True, prepare_threshold=None, **options)

    def prepare(self) -> None:
        """Create the table."""
        self._session.execute(f"CREATE TABLE {self._name} (client text, number int, PRIMARY KEY (number, client))")

    def write(self, number: int) -> None:
        """Commit one row."""
        self._session.execute(f"INSERT INTO {self._name} VALUES (%s, %s)", (self._client, number))

    def newest(self, count: int) -> Iterable[int]:
        """Read the highest numbers; none without the table."""
        try:
            return [row[0] for row in self._session.execute(f"SELECT number FROM {self._name} ORDER BY 1 DESC LIMIT %s", (count,))]
        except psycopg.errors.UndefinedTable:
            return ()

    def drop(self) -> None:
        """Drop the table."""
        self._session.execute(f"DROP TABLE IF EXISTS {self._name}")

    def close(self) -> None:
        """End the session."""
        self._session.close()


def open_table(config: Any, address: str, port: int, seconds: float, host: Host) -> Table:
    """Log in with the keywords `role` and `password_file`."""
    login: Any = {"user": config.role, "password": read_password(config.password_file, host), "dbname": "postgres"}
    # A node without power closes no connection.
    login.update(keepalives_idle=1, keepalives_interval=1, tcp_user_timeout=int(3000 * seconds))
    return Table(host=address, port=port, connect_timeout=int(seconds), **login)
