"""Carries the rows of unlogged tables in files. PostgreSQL empties those tables after a replay of WAL, and when Patroni starts it.

The server itself writes and reads the files. They are named by oids, which a copy of the data keeps.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.accounts import give
from osvc_ha.machine.child import command
from osvc_ha.planner.errors import ApplyError, UnsafePlan
from osvc_ha.plugins.backups.postgres import Session

from .importing import COPY_SECONDS, quote_text

PREFIX = "osvc_ha.unlogged."
# Rows take more room as text.
ROOM = 2
# Each of these is one line, for single-user mode. Only an unlogged relation has a file that ends with _init.
DATABASES = """\
SELECT encode(convert_to(datname, getdatabaseencoding()), 'hex') AS found FROM pg_database \
WHERE datallowconn AND datconnlimit <> -2 AND EXISTS (SELECT FROM pg_ls_dir('base/' || oid, true, false) file WHERE file ~ '_init$')"""
RELATIONS = """\
SELECT oid::regclass AS name, relkind = 'S' AS is_sequence, \
E{start} || (SELECT oid FROM pg_database WHERE datname = current_database()) || '.' || oid AS file \
FROM pg_class WHERE relpersistence = 'u' AND relkind IN ('r', 'S') AND pg_relation_filenode(oid) IS NOT NULL"""
# With these settings a value is read as it was written.
FORMATS = """\
PERFORM set_config('DateStyle', 'ISO', true), set_config('IntervalStyle', 'postgres', true), set_config('lc_monetary', 'C', true), \
set_config('extra_float_digits', '3', true), set_config('xmloption', 'content', true), set_config('array_nulls', 'on', true);"""
WRITE = """\
DO $$DECLARE one record; BEGIN SET LOCAL search_path = pg_catalog; {formats} FOR one IN {relations} LOOP \
EXECUTE format(CASE WHEN one.is_sequence THEN 'COPY (SELECT last_value, is_called FROM %s)' ELSE 'COPY %s' END \
|| ' TO %L (ENCODING SQL_ASCII)', one.name, one.file); END LOOP; END$$"""
# No trigger fires, and no foreign key is checked. An index or a constraint may call functions by their short names.
LOAD = """\
DO $$DECLARE one record; state text[]; failures text[]; BEGIN SET LOCAL search_path = pg_catalog, public; \
SET LOCAL session_replication_role = replica; SET LOCAL synchronous_commit = local; SET LOCAL exit_on_error = off; {formats} \
FOR one IN {relations} LOOP CONTINUE WHEN (pg_stat_file(one.file, true)).size IS NULL; BEGIN \
IF one.is_sequence THEN state := regexp_split_to_array(pg_read_file(one.file), '[[:space:]]'); \
PERFORM setval(one.name, state[1]::bigint, state[2]::boolean); \
ELSIF pg_relation_size(one.name) = 0 THEN EXECUTE format('COPY %s FROM %L (ENCODING SQL_ASCII)', one.name, one.file); END IF; \
EXCEPTION WHEN OTHERS THEN failures := failures || format('%s in %s (%s)', one.name, current_database(), SQLERRM); END; END LOOP; \
PERFORM set_config('osvc_ha.failures', coalesce(array_to_string(failures, ', '), ''), false); END$$;
SELECT encode(convert_to(current_setting('osvc_ha.failures'), getdatabaseencoding()), 'hex') AS found;
"""
# A database's own settings may limit a session.
UNLIMITED = """SET client_min_messages = error; SET search_path = pg_catalog; SET default_transaction_read_only = off;
SELECT count(set_config(name, '0', false)) AS lifted FROM pg_settings WHERE name IN
  ('statement_timeout', 'lock_timeout', 'idle_session_timeout', 'idle_in_transaction_session_timeout', 'transaction_timeout') \\gset
"""
SIZE = "SELECT to_json(coalesce(sum(pg_table_size(oid)), 0)) FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r'"
# The lock keeps a later TRUNCATE from emptying what the snapshot shows. A paused application may hold one, so nothing waits.
SNAPSHOT = """\
BEGIN ISOLATION LEVEL REPEATABLE READ; DO $$DECLARE one regclass; BEGIN \
FOR one IN SELECT oid FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r' LOOP BEGIN \
EXECUTE format('LOCK ONLY %s IN ACCESS SHARE MODE NOWAIT', one); EXCEPTION WHEN OTHERS THEN NULL; END; END LOOP; END$$; SELECT 1"""
PSQL = ("-XqAtw", "-vON_ERROR_STOP=1")


def _fill_statement(statement: str, folder: Path) -> str:
    relations = RELATIONS.format(start=quote_text(f"{folder}/{PREFIX}"))
    return statement.format(formats=FORMATS, relations=relations)


def spell_writing(folder: Path) -> str:
    """Return the statement that writes the unlogged rows of one database into a folder."""
    return _fill_statement(WRITE, folder)


def spell_loading(folder: Path) -> str:
    """Return the statements that fill the empty unlogged tables of one database. Their answer names in hex those that have failed."""
    return _fill_statement(LOAD, folder)


def decode_answers(answers: Sequence[str]) -> list[str]:
    """Return the texts that the server has given in hex, without the empty ones."""
    return [os.fsdecode(bytes.fromhex(answer)) for answer in answers if answer]


def make_folder(folder: Path, user: str, host: Host) -> None:
    """Make an empty folder for the files. A container may write beside it, so no link is followed."""
    host.remove_tree(folder)
    try:
        folder.mkdir(0o700)
    except OSError as error:
        raise ApplyError(f"{folder}: cannot be made: {error.strerror}") from error
    give(str(folder), user)


@contextmanager
def open_sessions(first: Session, psql: Sequence[str], variables: Mapping[str, str]) -> Iterator[list[Session]]:
    """Yield a session in each database that has unlogged tables. first: a session in any database. psql: with its login."""
    with ExitStack() as stack:
        sessions = []
        for database in decode_answers(first.fetch_json(f"SELECT to_json(ARRAY({DATABASES}))")):
            child = stack.enter_context(command([*psql, *PSQL], {**variables, "PGDATABASE": database}))
            session = Session(child, "")
            session.fetch_json(f"{UNLIMITED}SELECT 1")
            sessions.append(session)
        yield sessions
        for session in sessions:
            session.psql.communicate()


def refuse_without_room(sessions: Sequence[Session], folder: Path) -> None:
    """Raise UnsafePlan if the files could fill the disk of the server."""
    needed = ROOM * sum(int(session.fetch_json(SIZE)) for session in sessions)
    free = shutil.disk_usage(folder).free
    if needed > free:
        raise UnsafePlan(f"{folder} has {free >> 20} MB free, and the rows of unlogged tables need {needed >> 20} MB; make room")


def take_snapshots(sessions: Sequence[Session], seconds: float) -> None:
    """Keep the unlogged rows as they are now, for ``write_rows``."""
    for session in sessions:
        session.fetch_json(SNAPSHOT, seconds)


def write_rows(sessions: Sequence[Session], folder: Path) -> None:
    """Write the rows of the snapshots into a folder that the server sees under the same name."""
    for session in sessions:
        session.fetch_json(f"{spell_writing(folder)}; COMMIT; SELECT 1", COPY_SECONDS)


def load_rows(folder: Path, psql: Sequence[str], variables: Mapping[str, str], host: Host) -> list[str]:
    """Fill the empty unlogged tables of a server that runs, and return those that have failed."""

    def ask(statements: str, more: Mapping[str, str]) -> list[str]:
        done = host.run([*psql, *PSQL], COPY_SECONDS, UNLIMITED + statements, {**variables, **more})
        if done.code:
            raise ApplyError(f"the rows of unlogged tables cannot be loaded: {done.words}")
        return decode_answers(done.out.split())

    failures = []
    for database in ask(f"{DATABASES};", {}):
        failures += ask(spell_loading(folder), {"PGDATABASE": database})
    return failures
