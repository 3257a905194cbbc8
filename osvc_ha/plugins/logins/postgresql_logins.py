"""The Dialect of PostgreSQL.

A role without a login owns the database, and its comment names the application. A login acts as that role, so its tables outlive a
rotation. No name needs escaping: cluster/bindings.py refuses any other.

PostgreSQL checks most rights on the role that a session acts as. So that role has the further rights of all its logins.
"""

from __future__ import annotations

import hashlib
import hmac
import os
import re
import shutil
from base64 import b64decode, b64encode
from collections.abc import Iterable

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.sources.images import translate_reference
from osvc_ha.cluster.bindings import OURS, Access
from osvc_ha.cluster.own_images import CONFINED
from osvc_ha.cluster.rights import ATTRIBUTES
from osvc_ha.cluster.stores import Store
from osvc_ha.host import Host
from osvc_ha.machine.accounts import PATH
from osvc_ha.machine.psql import CONTAINER_SECONDS, VARIABLES, Login
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError
from osvc_ha.plugins.logins import read_admin_password

PSQL = "psql"
SECONDS = 30.0
MARK = "osvc_ha: "
# An error about this file names the user too, but a new grant would not help. No language translates the file's name.
HBA = "pg_hba.conf"
ROUNDS = 4096
PLAIN = "^[A-Za-z0-9_.-]+$"


def _make_login(store: Store, user: str, password: str, database: str, host: Host) -> Login:
    """Return a login by the node's psql, or else by the image's. A node whose stores all run in images needs no package of PostgreSQL."""
    if not store.client or shutil.which(PSQL, path=PATH):
        return Login(PSQL, user, password, database)
    engine, reference = store.client
    image = translate_reference(engine, reference, host)
    confined = "--user=65534:65534", *CONFINED, "--env=PGCONNECT_TIMEOUT=10"
    inside = open_engine(engine, host).spell_run(image, ["-i", "--network=host", *confined, *(f"--env={name}" for name in VARIABLES)])
    return Login(PSQL, user, password, database, inside=inside, delay=CONTAINER_SECONDS)


def find_refusal(store: Store, user: str, password: str, database: str, host: Host) -> str:
    """Log in through the listener."""
    try:
        _make_login(store, user, password, database, host).ask(*store.at, "SELECT 1", host)
    except ApplyError as error:
        # libpq has no code for a failed login, and the server translates its text. In every language a refusal quotes one of the names.
        quoted = rf"[^\w\s] ?({re.escape(user)}|{re.escape(database)}) ?[^\w\s]"
        if HBA in str(error) or not re.search(quoted, str(error)) or _is_granted(store, user, password, database, host):
            raise
        return str(error)
    return ""


def _is_granted(store: Store, user: str, password: str, database: str, host: Host) -> bool:
    """Does the administrator find the login in order? Then its database is closed, or a limit of connections was reached."""
    question = f"""SELECT rolpassword FROM pg_authid r, pg_database d WHERE rolname = '{user}' AND datname = '{database}'
        AND rolcanlogin AND coalesce(rolvaliduntil > now(), true) AND has_database_privilege(r.oid, d.oid, 'CONNECT')"""
    try:
        stored = _make_login(store, store.admin, read_admin_password(store, host), "postgres", host).ask(*store.at, question, host)
    except HaError:
        return False
    salt = re.match(r"SCRAM-SHA-256\$\d+:([^$]+)", stored)
    return salt is not None and stored == _hash_password(password, b64decode(salt[1]))


class _Admin:
    def __init__(self, access: Access, password: str, host: Host) -> None:
        self._access = access
        self._password = password
        self._host = host
        self.writer = OURS + access.database
        self.reader = f"{OURS}{access.database}.read"
        self.acts_as = self.reader if access.binding.read_only else self.writer

    def ask(self, statement: str, database: str = "postgres", node: str = "") -> str:
        store = self._access.store
        # The database's owner could otherwise put functions of its own before PostgreSQL's.
        safe = f"SET search_path = pg_catalog; SET client_min_messages = error;\n{statement}"
        login = _make_login(store, store.admin, self._password, database, self._host)
        return login.ask(*store.members.get(node, store.at), safe, self._host, SECONDS)

    def read_maker(self, role: str) -> str | None:
        """Return whose mark a role has; "" for a person's role, and None without the role."""
        row = self.ask(f"SELECT 1, shobj_description(oid, 'pg_authid') FROM pg_roles WHERE rolname = '{role}'")
        return row.partition(f"1|{MARK}")[2] if row else None

    def read_database_owner(self) -> str:
        return self.ask(f"SELECT pg_get_userbyid(datdba) FROM pg_database WHERE datname = '{self._access.database}'")


def grant_login(access: Access, user: str, password: str, admin: str, host: Host) -> None:
    """Check everything, then make the roles, the databases and their extensions."""
    session = _Admin(access, admin, host)
    sessions = {part.database: _Admin(part, admin, host) for part in access.parts}
    databases = "".join(_draft_database(part, sessions[part.database]) for part in access.parts)
    maker = session.read_maker(user)
    if maker not in (None, access.binding.key):
        raise access.foreign(user)
    _refuse_lacking(access, session)
    rights = access.binding.rights
    roles = [each.acts_as for each in sessions.values()]
    for right in rights:
        if right not in ATTRIBUTES and session.read_maker(right) is None:
            raise access.refuse_rights(f"there is no role {right}")
    switches = (f"""ALTER ROLE "{user}" IN DATABASE "{name}" SET role = '{sessions[name].acts_as}';""" for name, _ in access.more)
    session.ask(rf"""
        {databases}
        BEGIN;
        {_draft_withdrawal(user, session) if maker else _draft_role(user, access.binding.key)}
        SELECT format('REVOKE %s FROM %s', roleid::regrole, member::regrole) FROM pg_auth_members
            WHERE member = '"{user}"'::regrole AND starts_with(pg_get_userbyid(roleid), '{OURS}') \gexec
        {_draft_grants(user, [*roles, *rights])}
        {"".join(_draft_grants(role, rights) for role in roles)}
        ALTER ROLE "{user}" LOGIN PASSWORD '{_hash_password(password)}';
        ALTER ROLE "{user}" SET role = '{session.acts_as}';
        ALTER ROLE "{user}" IN DATABASE "{access.database}" RESET role;
        {"".join(switches)}
        COMMIT;
    """)
    for part in access.parts:
        _prepare_database(part, sessions[part.database])


def _draft_role(role: str, maker: str) -> str:
    return f"""CREATE ROLE "{role}"; COMMENT ON ROLE "{role}" IS '{MARK}{maker}';"""


def _draft_database(access: Access, session: _Admin) -> str:
    """Return the statements that make one database and its roles. ConfigError if it is somebody else's."""
    database = access.database
    owner = session.read_database_owner()
    if owner not in ("", session.writer):
        raise access.taken("")
    makers = {role: session.read_maker(role) for role in (session.writer, session.reader)}
    for role, maker in makers.items():
        if maker not in (None, access.owner):
            raise access.taken(maker) if maker else access.foreign(role)
    return f"""
        BEGIN; {"".join(_draft_role(role, access.owner) for role, maker in makers.items() if maker is None)} COMMIT;
        {"" if owner else f'CREATE DATABASE "{database}" OWNER "{session.writer}";'}
        BEGIN;
        REVOKE ALL ON DATABASE "{database}" FROM PUBLIC;
        GRANT CONNECT ON DATABASE "{database}" TO "{session.reader}";
        COMMIT;
    """


def _draft_grants(role: str, rights: Iterable[str]) -> str:
    return "".join(f'ALTER ROLE "{role}" {right};' if right in ATTRIBUTES else f'GRANT "{right}" TO "{role}";' for right in rights)


def _draft_withdrawal(user: str, session: _Admin) -> str:
    """Return the statements that take a login's further rights: from it, and from each of its roles unless another login has them."""
    others = _read_logins(session)
    held = others.pop(user, set())
    rights = {right for right in held if right in ATTRIBUTES or right.startswith("pg_")}
    return "".join(
        f'ALTER ROLE "{role}" NO{right};' if right in ATTRIBUTES else f'REVOKE "{right}" FROM "{role}";'
        for role in (user, *(name for name in held if name.startswith(OURS)))
        for right in rights
        if not any({role, right} <= other for other in others.values())
    )


def _read_logins(session: _Admin) -> dict[str, set[str]]:
    """Map each login of a binding to its attributes and roles. An application may have named a role, so only plain names count."""
    attributes = ", ".join(f"CASE WHEN {column} THEN '{name}' END" for name, column in ATTRIBUTES.items())
    rows = session.ask(f"""
        WITH plain AS (SELECT * FROM pg_roles WHERE rolname ~ '{PLAIN}')
        SELECT concat_ws(' ', rolname, {attributes},
            (SELECT string_agg(rolname, ' ') FROM pg_auth_members JOIN plain ON plain.oid = roleid WHERE member = login.oid))
        FROM plain login WHERE rolcanlogin AND starts_with(rolname, '{OURS}')
    """)
    return {name: set(held) for name, *held in map(str.split, rows.splitlines())}


def _prepare_database(access: Access, session: _Admin) -> None:
    """Make the extensions, and set the rights within one database."""
    database = access.database
    writer = session.writer
    reader = session.reader
    extensions = "".join(f'CREATE EXTENSION IF NOT EXISTS "{name}" CASCADE;' for name in access.binding.extensions)
    readable = (("USAGE", "SCHEMAS"), ("SELECT", "TABLES"), ("SELECT", "SEQUENCES"))
    defaults = "".join(f'ALTER DEFAULT PRIVILEGES FOR ROLE "{writer}" GRANT {right} ON {what} TO "{reader}";' for right, what in readable)
    public = f"""SELECT 'REVOKE CREATE ON SCHEMA public FROM PUBLIC', 'GRANT ALL ON SCHEMA public TO "{writer}"'
        WHERE to_regnamespace('public') IS NOT NULL \\gexec\n"""
    session.ask(f"{public} {defaults} SET search_path = public; {extensions}", database)


def _refuse_lacking(access: Access, session: _Admin) -> None:
    """Raise ConfigError if a member lacks an extension.

    A replica copies an extension's objects without its files, and would fail only after a failover.
    """
    if not access.binding.extensions:
        return
    for node in access.store.members:
        there = session.ask("SELECT name FROM pg_available_extensions", node=node).split()
        if lacking := [name for name in access.binding.extensions if name not in there]:
            raise ConfigError(
                f"{access.binding.label}.extensions: PostgreSQL on {node} lacks {', '.join(lacking)}; install it on every node"
            )


def _hash_password(password: str, salt: bytes = b"") -> str:
    """Hash a password as RFC 5802 says, so that no log of statements has the password."""
    salt = salt or os.urandom(16)
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, ROUNDS)
    stored = hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest()
    server = hmac.digest(salted, b"Server Key", "sha256")
    return "SCRAM-SHA-256${}:{}${}:{}".format(ROUNDS, *(b64encode(part).decode() for part in (salt, stored, server)))


def revoke_login(access: Access, user: str, admin: str, host: Host) -> None:
    """Remove a login. What it has made after RESET ROLE passes to the owner."""
    session = _Admin(access, admin, host)
    if session.read_maker(user) == access.binding.key:
        # Also the databases that the binding had earlier, and those that the application has made.
        used = session.ask(f"""
            BEGIN; {_draft_withdrawal(user, session)} ALTER ROLE "{user}" NOLOGIN; COMMIT;
            DO $$ BEGIN PERFORM pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{user}'; END $$;
            SELECT datname, rolname FROM pg_database d JOIN pg_roles r ON r.oid = datdba
            WHERE starts_with(rolname, '{OURS}') AND datname || rolname ~ '{PLAIN}'
                AND (datname = '{access.database}' OR d.oid IN (SELECT dbid FROM pg_shdepend WHERE refobjid = '"{user}"'::regrole))
        """)
        for database, owner in (row.split("|") for row in used.splitlines()):
            heir = session.writer if owner == user else owner
            session.ask(f'BEGIN; REASSIGN OWNED BY "{user}" TO "{heir}"; DROP OWNED BY "{user}"; COMMIT', database)
        session.ask(f'DROP ROLE IF EXISTS "{user}"')


def drop_database(access: Access, admin: str, host: Host) -> None:
    """Drop the database and its roles. Databases that the application has made itself stay, and so do the roles then."""
    session = _Admin(access, admin, host)
    if session.read_maker(session.writer) == access.owner and session.read_database_owner() in ("", session.writer):
        session.ask(f'DROP DATABASE IF EXISTS "{access.database}" (FORCE)')
        if not session.ask(f"SELECT 1 FROM pg_database WHERE pg_get_userbyid(datdba) IN ('{session.reader}', '{session.writer}')"):
            session.ask(f'DROP ROLE IF EXISTS "{session.reader}", "{session.writer}"')
