"""Runs a dump in the new database. Errors come as values of the protocol, so the server's language does not matter."""

from __future__ import annotations

import re
import select
from collections import deque
from collections.abc import Iterator, Sequence
from itertools import chain
from typing import List

import psycopg

from .script import read_rows, read_statements
from .servers import DUMP_SETTINGS, Session, attempt, quote_error

# For one round trip. A transaction keeps a lock for each object that it makes.
MOST_STATEMENTS = 100
MOST_BYTES = 1 << 17
# These need a newer server, or the owner of something that the administrator has made.
NEEDLESS = (b"SET transaction_timeout = 0;", b"COMMENT ON EXTENSION ", b"COMMENT ON SCHEMA public ")
SETTINGS = {**DUMP_SETTINGS, "default_transaction_read_only": "off", "synchronous_commit": "off", "transaction_timeout": "0"}
PREPARE = "SELECT set_config(name, value, false) FROM unnest(%s::text[], %s::text[]) AS wanted (name, value) JOIN pg_settings USING (name)"
# Only this last write waits for the disks and the replicas. They then have all earlier ones too.
FLUSH = "SET synchronous_commit = on; SELECT pg_catalog.lo_unlink(pg_catalog.lo_create(0))"


def load_dump(session: Session, lines: Iterator[bytes]) -> Iterator[str]:
    """Run all statements, and yield the errors."""
    session.execute(PREPARE, [list(SETTINGS), list(SETTINGS.values())])
    batch: List[bytes] = []
    for statement in read_statements(lines):
        has_rows = statement.startswith(b"COPY ") and statement.endswith(b" FROM stdin;\n")
        # Large objects come in a transaction, which must not share a batch with other statements.
        borders = statement == b"BEGIN;\n" or batch[-1:] == [b"COMMIT;\n"]
        if has_rows or borders or len(batch) >= MOST_STATEMENTS or sum(map(len, batch)) >= MOST_BYTES:
            yield from _run_batch(session, batch)
            batch = []
        if has_rows:
            yield from _copy_rows(session, statement, read_rows(lines))
        elif not statement.startswith(NEEDLESS):
            # The schemas of extensions exist already.
            batch.append(re.sub(rb"\ACREATE SCHEMA ", b"CREATE SCHEMA IF NOT EXISTS ", statement))
    yield from _run_batch(session, batch)
    yield from filter(None, (attempt(session, "ANALYZE"), attempt(session, FLUSH)))


def _run_batch(session: Session, batch: Sequence[bytes]) -> Iterator[str]:
    """Run statements at once. After an error, run them one by one to find each that fails."""
    if not batch or not (refusal := attempt(session, b"".join(batch))):
        return
    if session.info.transaction_status == psycopg.pq.TransactionStatus.INERROR:
        session.rollback()
        yield refusal
        return
    for statement in batch:
        if refusal := attempt(session, statement):
            yield f"{_name_statement(statement)}: {refusal}"


def _copy_rows(session: Session, statement: bytes, rows: Iterator[bytes]) -> Iterator[str]:
    if not (first := next(rows, b"")):
        return
    try:
        with session.cursor().copy(statement) as copy:
            for block in _join_rows(chain([first], rows)):
                copy.write(block)
                # libpq would otherwise keep in memory all that a slow server has not taken yet.
                while session.pgconn.flush():
                    select.select([session], [session], [])
                    session.pgconn.consume_input()
    except psycopg.Error as error:
        if session.closed or not error.sqlstate:
            raise
        deque(rows, 0)
        yield f"{_name_statement(statement)}: {quote_error(error)}"


def _join_rows(rows: Iterator[bytes]) -> Iterator[bytearray]:
    block = bytearray()
    for row in rows:
        block += row
        if len(block) >= MOST_BYTES:
            yield block
            block = bytearray()
    yield block


def _name_statement(statement: bytes) -> str:
    """Return the first words, without any literal: that may be a password."""
    return re.split(rb"[(';\n]| AS\b", statement[:100])[0].decode(errors="replace").strip()
