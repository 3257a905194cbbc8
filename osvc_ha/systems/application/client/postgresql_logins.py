"""The Dialect of PostgreSQL.

A role without a login owns the database, and its comment names the application. A login acts as that role, so its tables outlive a
rotation. No name needs escaping: cluster/bindings.py refuses any other.
"""

from __future__ import annotations

import hashlib
import hmac
import os
import re
from base64 import b64encode

from osvc_ha.cluster.bindings import OURS, Access
from osvc_ha.cluster.stores import Store
from osvc_ha.host import Host
from osvc_ha.machine.psql import Login
from osvc_ha.planner.errors import ApplyError, ConfigError

PSQL = "psql"
SECONDS = 30.0
MARK = "osvc_ha: "
REFUSED = re.compile("authentication failed|does not exist|permission denied")
ROUNDS = 4096


def refusal(store: Store, user: str, password: str, database: str, host: Host) -> str:
    """Log in through the listener."""
    try:
        Login(PSQL, user, password, database).ask(*store.at, "SELECT 1", host)
    except ApplyError as error:
        if not REFUSED.search(str(error)):
            raise
        return str(error)
    return ""


class _Admin:
    def __init__(self, access: Access, password: str, host: Host) -> None:
        self._access, self._password, self._host = access, password, host
        self.writer, self.reader = OURS + access.database, f"{OURS}{access.database}.read"

    def ask(self, statement: str, database: str = "postgres", node: str = "") -> str:
        store = self._access.store
        # The database's owner could otherwise put functions of its own before PostgreSQL's.
        safe = f"SET search_path = pg_catalog; SET client_min_messages = error;\n{statement}"
        return Login(PSQL, store.admin, self._password, database).ask(*store.members.get(node, store.at), safe, self._host, SECONDS)

    def maker_of(self, role: str) -> str | None:
        """Return whose mark a role has; "" for a person's role, and None without the role."""
        row = self.ask(f"SELECT 1, shobj_description(oid, 'pg_authid') FROM pg_roles WHERE rolname = '{role}'")
        return row.partition(f"1|{MARK}")[2] if row else None

    def database_owner(self) -> str:
        return self.ask(f"SELECT pg_get_userbyid(datdba) FROM pg_database WHERE datname = '{self._access.database}'")


def grant(access: Access, user: str, password: str, admin: str, host: Host) -> None:
    """Check everything, then make the roles, the database and its extensions."""
    session, database = _Admin(access, admin, host), access.database
    writer, reader, owner = session.writer, session.reader, session.database_owner()
    if owner not in ("", writer):
        raise access.taken("")
    marks = {writer: access.owner, reader: access.owner, user: access.binding.key}
    makers = {role: session.maker_of(role) for role in marks}
    for role, maker in makers.items():
        if maker not in (None, marks[role]):
            raise access.taken(maker) if maker and role != user else access.foreign(role)
    _refuse_lacking(access, session)
    made = "".join(
        f"""CREATE ROLE "{role}"; COMMENT ON ROLE "{role}" IS '{MARK}{marks[role]}';""" for role in marks if makers[role] is None
    )
    acts_as = reader if access.binding.read_only else writer
    session.ask(rf"""
        BEGIN; {made} COMMIT;
        {"" if owner else f'CREATE DATABASE "{database}" OWNER "{writer}";'}
        BEGIN;
        REVOKE ALL ON DATABASE "{database}" FROM PUBLIC;
        GRANT CONNECT ON DATABASE "{database}" TO "{reader}";
        SELECT format('REVOKE %s FROM %s', roleid::regrole, member::regrole) FROM pg_auth_members
            WHERE member = '"{user}"'::regrole AND starts_with(pg_get_userbyid(roleid), '{OURS}') \gexec
        GRANT "{acts_as}" TO "{user}";
        ALTER ROLE "{user}" LOGIN PASSWORD '{_verifier(password)}';
        ALTER ROLE "{user}" SET role = '{acts_as}';
        COMMIT;
    """)
    extensions = "".join(f'CREATE EXTENSION IF NOT EXISTS "{name}" CASCADE;' for name in access.binding.extensions)
    readable = (("USAGE", "SCHEMAS"), ("SELECT", "TABLES"), ("SELECT", "SEQUENCES"))
    defaults = "".join(f'ALTER DEFAULT PRIVILEGES FOR ROLE "{writer}" GRANT {right} ON {what} TO "{reader}";' for right, what in readable)
    public = f"""SELECT 'REVOKE CREATE ON SCHEMA public FROM PUBLIC', 'GRANT ALL ON SCHEMA public TO "{writer}"'
        WHERE to_regnamespace('public') IS NOT NULL \\gexec\n"""
    session.ask(f"{public} {defaults} SET search_path = public; {extensions}", database)


def _refuse_lacking(access: Access, session: _Admin) -> None:
    """A replica copies an extension's objects without its files, and would fail only after a failover."""
    for node in access.store.members if access.binding.extensions else ():
        there = session.ask("SELECT name FROM pg_available_extensions", node=node).split()
        if lacking := [name for name in access.binding.extensions if name not in there]:
            raise ConfigError(
                f"{access.binding.label}.extensions: PostgreSQL on {node} lacks {', '.join(lacking)}; install it on every node"
            )


def _verifier(password: str) -> str:
    """Hash a password as RFC 5802 says, so that no log of statements has the password."""
    salt = os.urandom(16)
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, ROUNDS)
    stored, server = hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest(), hmac.digest(salted, b"Server Key", "sha256")
    return "SCRAM-SHA-256${}:{}${}:{}".format(ROUNDS, *(b64encode(part).decode() for part in (salt, stored, server)))


def revoke(access: Access, user: str, admin: str, host: Host) -> None:
    """Remove a login. What it has made after RESET ROLE passes to the owner."""
    session = _Admin(access, admin, host)
    if session.maker_of(user) == access.binding.key:
        session.ask(f"""ALTER ROLE "{user}" NOLOGIN; SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{user}'""")
        if session.database_owner() == session.writer:
            session.ask(f'BEGIN; REASSIGN OWNED BY "{user}" TO "{session.writer}"; DROP OWNED BY "{user}"; COMMIT', access.database)
        session.ask(f'DROP ROLE IF EXISTS "{user}"')


def drop(access: Access, admin: str, host: Host) -> None:
    """Drop the database and its roles."""
    session = _Admin(access, admin, host)
    if session.maker_of(session.writer) == access.owner and session.database_owner() in ("", session.writer):
        session.ask(f'DROP DATABASE IF EXISTS "{access.database}" (FORCE); DROP ROLE IF EXISTS "{session.reader}", "{session.writer}"')
