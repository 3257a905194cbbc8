"""A PostgreSQL client, as a program: ``python -m osvc_ha.drill.postgres_client RECORDS ADDRESS PORT NAME RATE PASSWORD_FILE``.

Inserts numbers, one commit each, and connects anew after an error. It stops when its standard input ends.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Optional

import psycopg

from .client import follow
from .ledger import Op, Outcome


class Inserter:
    """One commit after the other."""

    def __init__(self, name: str, **login: Any) -> None:
        self._name, self._login = name, login
        self._session: Optional[psycopg.Connection[Any]] = None

    def operate(self, number: int) -> Op:
        """One insert."""
        at, began = time.time(), time.perf_counter()
        try:
            # No prepared statements: a pooler changes the server under them.
            self._session = self._session or psycopg.connect(autocommit=True, prepare_threshold=None, **self._login)
            self._session.execute("INSERT INTO drill VALUES (%s, %s)", (self._name, number))
        except psycopg.Error:
            session, self._session = self._session, None
            if session:
                session.close()
            return Op(number, at, time.perf_counter() - began, Outcome.RESET if session else Outcome.REFUSED, bool(session))
        return Op(number, at, time.perf_counter() - began, Outcome.OK)


def main(argv: Sequence[str]) -> int:
    """Write until the standard input ends."""
    records, address, port, name, rate, secret = argv
    client = Inserter(name, host=address, port=port, user="postgres", password=Path(secret).read_text("utf-8"), connect_timeout=2)
    with open(records, "a", buffering=1, encoding="ascii") as sink:
        follow(client, float(rate), sink, sys.stdin.fileno())
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
