"""A PostgreSQL client, as a program: ``python -m osvc_ha.lab.postgres_client RECORDS ADDRESS PORT NAME RATE PASSWORD_FILE [each]``.

It connects anew after an error. With `each` it connects for each commit, and waits 10 s for that.
"""

from __future__ import annotations

import sys
from functools import partial
from pathlib import Path

from osvc_ha.admin.drill.ledger import Outcome
from osvc_ha.plugins.table import ERRORS, Table

from .worker import Worker, work


def main(records: str, address: str, port: str, name: str, rate: str, secret: str, each: str = "") -> None:
    """Run the client."""
    login = {"user": "postgres", "password": Path(secret).read_text("utf-8")}
    connect = partial(Table, "drill", name, host=address, port=port, connect_timeout=10 if each else 2, **login)
    worker = Worker(connect, ERRORS, lambda error, connected: (Outcome.RESET if connected else Outcome.REFUSED, connected), not each)
    work(worker, float(rate), records)


if __name__ == "__main__":
    main(*sys.argv[1:])
