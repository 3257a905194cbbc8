"""For ``osvc-ha drill`` and ``osvc-ha timeline``: a table of numbers, and Patroni's log."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Tuple

import psycopg

from osvc_ha.drill.live.parts import SCRATCH, Drill
from osvc_ha.follower.log_lines import local_time
from osvc_ha.host import Host
from osvc_ha.machine.secret_files import read_password
from osvc_ha.systems.patroni.config import LOG, Config


class _Numbers:
    def __init__(self, config: Config, address: str, port: int, seconds: float, host: Host) -> None:
        login: Any = {"user": config.role, "password": read_password(config.password_file, host), "dbname": "postgres"}
        self._session = psycopg.connect(
            host=address, port=port, connect_timeout=int(seconds), autocommit=True, prepare_threshold=None, **login
        )

    def prepare(self) -> None:
        self._session.execute(f"CREATE TABLE {SCRATCH} (number int PRIMARY KEY)")

    def write(self, number: int) -> None:
        self._session.execute(f"INSERT INTO {SCRATCH} VALUES (%s)", (number,))

    def newest(self, count: int) -> Iterable[int]:
        try:
            return [row[0] for row in self._session.execute(f"TABLE {SCRATCH} ORDER BY 1 DESC LIMIT %s", (count,))]
        except psycopg.errors.UndefinedTable:
            return ()

    def drop(self) -> None:
        self._session.execute(f"DROP TABLE IF EXISTS {SCRATCH}")

    def close(self) -> None:
        self._session.close()


def _parse(line: str) -> Tuple[float, str]:
    return local_time(line), f"Patroni: {line.partition(': ')[2]}"


STAGES = {"Postgresql is not running": "noticed", "promoted self to leader|starting primary after failure": "promoted", "Demoting self": ""}
DRILL = Drill(_Numbers, (psycopg.Error,), lambda config: config.file(LOG), STAGES, _parse)
