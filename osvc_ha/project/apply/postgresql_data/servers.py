"""Reaches the old server by the programs in its container, and the new one by psycopg."""

from __future__ import annotations

import os
import socket
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, ContextManager, List

import psycopg

from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.machine.psql import ROUND_TRIPS
from osvc_ha.planner.errors import ApplyError
from osvc_ha.project.apply.copying import SECONDS, Copying

Session = psycopg.Connection[Any]
LOGIN_SECONDS = 30.0
POLL = 0.2
# So the password is in no argument. After -d, a database's name could be taken for a connection string.
LOG_IN = 'IFS= read -r PGPASSWORD; export PGPASSWORD PGCLIENTENCODING=UTF8 PGUSER="$1" PGDATABASE="$2"; shift 2; exec "$@"'
# The dump is written and read with these. With two locales, an amount of money could change its value.
DUMP_SETTINGS = {"lc_monetary": "C", "standard_conforming_strings": "on"}
# libpq would take these from the operator's shell, and the session would not have the application's settings.
OVERRIDING = ("PGTZ", "PGDATESTYLE", "PGGEQO", "PGOPTIONS", "PGHOSTADDR", "PGSERVICE", "PGSSLMODE")


def ask_old(copying: Copying, statements: str, database: str) -> List[str]:
    """Return the lines of the old server's answer."""
    psql = [*copying.inside, "sh", "-c", LOG_IN, "sh", copying.old.user, database, "psql", "-XqAtw", "-vON_ERROR_STOP=1"]
    return _run(copying, psql, statements).split("\n")[:-1]


def save_dump(copying: Copying, file: Path) -> None:
    """Write the output of the container's pg_dump to a file."""
    options = " ".join(f"-c {name}={value}" for name, value in DUMP_SETTINGS.items())
    login = "sh", "-c", f"export PGOPTIONS='{options}'; {LOG_IN}", "sh", copying.old.user, copying.old.old_database
    dump = "pg_dump", "-w", "--no-owner", "--no-acl", "--no-tablespaces"
    _run(copying, ["sh", "-c", 'exec "$@" >"$0"', str(file), *copying.inside, *login, *dump], "")


def _run(copying: Copying, argv: Sequence[str], text: str) -> str:
    done = copying.host.run(argv, SECONDS, f"{copying.old.password}\n{text}")
    if done.code:
        raise ApplyError(f"the old server: {' '.join(done.words.split())}")
    return done.out


@contextmanager
def connect(copying: Copying, user: str, password: str, database: str, node: str = "") -> Iterator[Session]:
    """Yield a session with the new store, or with its member on a node. Its errors become ApplyError."""
    address, port = copying.access.store.members.get(node, copying.access.store.at)
    for name in OVERRIDING:
        os.environ.pop(name, None)
    try:
        session = psycopg.connect(
            host=address,
            port=port,
            user=user,
            password=password,
            dbname=database,
            application_name="osvc_ha",
            client_encoding="UTF8",
            connect_timeout=round(distance.allow(LOGIN_SECONDS, ROUND_TRIPS, address)),
            autocommit=True,
            prepare_threshold=None,
        )
        with session, _watch_session(session, copying.host):
            yield session
    except psycopg.Error as error:
        copying.host.sleep(0)
        raise ApplyError(f"the new server: {quote_error(error)}") from error


def connect_as_admin(copying: Copying, database: str, node: str = "") -> ContextManager[Session]:
    """Return a session of the superuser. It must not enter a database in which a dump has run."""
    return connect(copying, copying.access.store.admin, copying.admin, database, node)


@contextmanager
def _watch_session(session: Session, host: Host) -> Iterator[None]:
    """Cut the connection at an interruption or at the deadline, because one statement may take hours."""
    ended = threading.Event()
    give_up = host.monotonic() + SECONDS

    def watch(line: socket.socket) -> None:
        with line, suppress(OSError):
            with suppress(KeyboardInterrupt):
                while host.monotonic() < give_up:
                    if ended.wait(POLL):
                        return
                    host.sleep(0)
            line.shutdown(socket.SHUT_RDWR)

    threading.Thread(target=watch, args=(socket.socket(fileno=os.dup(session.fileno())),), daemon=True).start()
    try:
        yield
    finally:
        ended.set()


def attempt(session: Session, statements: Any) -> str:
    """Run statements as one transaction. Return the server's words if it refuses, else ""."""
    try:
        session.execute(statements)
    except psycopg.Error as error:
        if session.closed or not error.sqlstate:
            raise
        return quote_error(error)
    return ""


def quote_error(error: psycopg.Error) -> str:
    """Return an error's message without its details, which may quote rows."""
    return error.diag.message_primary or str(error).partition("\n")[0] or type(error).__name__
