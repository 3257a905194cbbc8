"""The Mover of PostgreSQL. The container's own pg_dump writes SQL, which also an older server may take. The binding's login runs it."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import List

from osvc_ha.machine import scratch
from osvc_ha.machine.psql import Login
from osvc_ha.planner.errors import ApplyError

from .copying import SECONDS, Copying, other_databases, refuse

TABLES = """FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind = 'r' AND nspname !~ '^(pg_|information_schema)'
    AND c.oid NOT IN (SELECT objid FROM pg_depend WHERE deptype = 'e')"""
ROWS = f"""SELECT format('SELECT count(*), %L FROM ONLY %I.%I', nspname || '.' || relname, nspname, relname) {TABLES} \\gexec"""
ORDER = "SELECT datcollate FROM pg_database WHERE datname = current_database()"
EXTENSIONS = "SELECT extname, extnamespace::regnamespace FROM pg_extension WHERE extname <> 'plpgsql' ORDER BY oid"
SETTINGS = """SELECT format('ALTER DATABASE :"DBNAME" SET %s = ' || CASE WHEN s ~ '^search_path=' THEN '%s;' ELSE '%L;' END,
    split_part(s, '=', 1), substr(s, strpos(s, '=') + 1)) FROM pg_db_role_setting, unnest(setconfig) s
    WHERE setrole IN (0, (SELECT oid FROM pg_roles WHERE rolname = current_user))
    AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))"""
# These need a newer server, or the owner of something that the administrator has made.
NEEDLESS = (b"SET transaction_timeout = 0;", b"COMMENT ON EXTENSION ", b"COMMENT ON SCHEMA public ")
# So the password is in no argument.
WITH_PASSWORD = ("sh", "-c", 'IFS= read -r PGPASSWORD; export PGPASSWORD PGCLIENTENCODING=UTF8; exec "$@"', "sh")


def _old(copying: Copying, statement: str, database: str = "") -> List[str]:
    psql = ["psql", "-XqAtw", "-vON_ERROR_STOP=1", "-U", copying.old.user, "-d", database or copying.old.old_database]
    done = copying.host.run([*copying.inside, *WITH_PASSWORD, *psql], SECONDS, f"{copying.old.password}\n{statement}")
    if done.code:
        raise ApplyError(f"the old server: {done.words}")
    return done.out.splitlines()


def _new(copying: Copying, statement: str, database: str = "", node: str = "") -> List[str]:
    store = copying.access.store
    login = Login("psql", store.admin, copying.admin, database or copying.access.database)
    return login.ask(*store.members.get(node, store.at), statement, copying.host, SECONDS).splitlines()


def has_data(copying: Copying) -> bool:
    """Does the database exist?"""
    return copying.access.database in _new(copying, "SELECT datname FROM pg_database", "postgres")


def copy(copying: Copying, user: str, password: str) -> List[str]:
    """Go on after an error, so that one run finds all of them."""
    host, login = copying.host, Login("psql", user, password, copying.access.database)
    names = _old(copying, "SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate")
    obstacles = other_databases((name for name in names if _old(copying, f"SELECT 1 {TABLES} LIMIT 1", name)), copying)
    obstacles += _make_extensions(copying, login)
    with scratch.folder(host) as folder:
        dump = ["pg_dump", "-w", "--no-owner", "--no-acl", "--no-tablespaces", "-U", copying.old.user, "-d", copying.old.old_database]
        done = host.run(
            ["sh", "-c", '"$@" >"$0"', f"{folder}/dump", *copying.inside, *WITH_PASSWORD, *dump], SECONDS, f"{copying.old.password}\n"
        )
        if done.code:
            refuse([*obstacles, done.words])
        _adapt(folder / "dump")
        (folder / "rest").write_text("\n".join((*_old(copying, SETTINGS), "ANALYZE;")), encoding="utf-8")
        done = login.run(*copying.access.store.at, ("-vVERBOSITY=terse", "-f", f"{folder}/dump", "-f", f"{folder}/rest"), "", host, SECONDS)
    refuse([*obstacles, *re.findall("ERROR: +(.*)", done.err), *([done.words] if done.code else ())])
    rows = _new(copying, ROWS)
    refuse(
        f"the table {row.partition('|')[2]} has other rows now" for row in (() if copying.trial else set(_old(copying, ROWS)) - set(rows))
    )
    [before], [after] = _old(copying, ORDER), _new(copying, ORDER)
    order = [f"text was sorted by {before}, and is then sorted by {after}"] * (before != after)
    return [f"gets {len(rows)} tables with {sum(int(row.partition('|')[0]) for row in rows)} rows", *order]


def _make_extensions(copying: Copying, login: Login) -> Iterator[str]:
    """Only the administrator may. Yields the obstacles."""
    store = copying.access.store
    available = {node: _new(copying, "SELECT name FROM pg_available_extensions", "postgres", node) for node in store.members}
    for name, _, schema in (row.partition("|") for row in _old(copying, EXTENSIONS)):
        if lacking := [node for node, names in available.items() if name not in names]:
            yield f"PostgreSQL on {', '.join(lacking)} lacks the extension {name}; install it"
            continue
        try:
            if schema != "pg_catalog":
                login.ask(*store.at, f"CREATE SCHEMA IF NOT EXISTS {schema}", copying.host, SECONDS)
            _new(copying, f'SET client_min_messages = error; CREATE EXTENSION IF NOT EXISTS "{name}" SCHEMA {schema} CASCADE')
        except ApplyError as error:
            yield f"the extension {name}: {error}"


def _adapt(dump: Path) -> None:
    """Change the dump's beginning in place. It ends before the first object whose text could look like these lines."""
    with dump.open("r+b") as file:
        schemas = {}
        while (line := file.readline()) and not re.match(rb"-- Name: .*; Type: (?!SCHEMA|EXTENSION|COMMENT)", line):
            end = file.tell()
            if line.startswith(b"CREATE SCHEMA "):
                schemas[line[len(b"CREATE SCHEMA ") :]] = end - len(line)
            made = schemas.get(line.partition(b" WITH SCHEMA ")[2]) if line.startswith(b"CREATE EXTENSION ") else None
            if place := made or (line.startswith(NEEDLESS) and end - len(line)):
                file.seek(place)
                file.write(b"--")
                file.seek(end)
