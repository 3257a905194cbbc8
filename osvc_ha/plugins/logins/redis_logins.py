"""The Dialect of Redis.

Redis replicates no users, so each member is told, the master first. A member that joins later copies them from its master
(systems/redis/plan/settings.py). A disabled user marks whose data a database holds.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from contextlib import closing

from redis import AuthenticationError, ResponseError

from osvc_ha.cluster.bindings import OURS, Access
from osvc_ha.cluster.rights import REDIS_INSPECTION, fingerprint_rules
from osvc_ha.cluster.stores import Store
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.plugins.sentinel.blocking import Failure, Session, call, change_users
from osvc_ha.plugins.sentinel.connections import Command, Peer

SECONDS = 3.0
MARK = f"{OURS}owner:"
TRIAL = f"{OURS}trial"
# Redis calls these dangerous because they are slow or tell about the server. Sidekiq, Celery and Django need them.
USUAL = "+info +keys +sort +flushdb +client|setname +client|getname +client|id"
# The Sentinels believe what is published on __sentinel__:hello, and all applications share the functions.
SINCE_7 = (
    "-publish",
    "-function|flush",
    "-function|delete",
    "-function|load",
    "-function|restore",
    "(+publish resetchannels &[^_]* &_[^_]*)",
)


def find_refusal(store: Store, user: str, password: str, database: str, host: Host) -> str:
    """Log in through the listener."""
    try:
        call(Peer(*store.at, user, password), SECONDS, "PING")
    except Failure as error:
        if not isinstance(error.cause, AuthenticationError):
            raise
        return str(error.cause)
    return ""


def grant_login(access: Access, user: str, password: str, admin: str, host: Host) -> None:
    """Mark the databases, and set the user on every member."""
    master = _locate_master(access, admin)
    count = int(call(master, SECONDS, "CONFIG", "GET", "databases")[1])
    for part in access.parts:
        if int(part.database or 0) >= count:
            raise ConfigError(
                f"{access.binding.label}: {access.store.path} has the numbers 1 to {count - 1}, and no database {part.database}"
            )
        rival = next(_list_rivals(part, master), None)
        if rival is not None:
            raise part.taken(rival)
    _check_rights(access, master)
    rules = _list_rules(access, "\nredis_version:6." in call(master, SECONDS, "INFO", "server"))
    for part in access.parts:
        call(master, SECONDS, "ACL", "SETUSER", _name_mark(part))
        if any(_list_rivals(part, master)):
            call(master, SECONDS, "ACL", "DELUSER", _name_mark(part))
            raise ApplyError("another application asks for the database at the same moment")
    earlier = [
        ("ACL", "DELUSER", name)
        for name, database, owner in _list_marks(master)
        if access.database and (database, owner) == ("", access.owner)
    ]
    marks = (("ACL", "SETUSER", _name_mark(part)) for part in access.parts)
    login = ("reset", "on", f"#{hashlib.sha256(password.encode()).hexdigest()}", fingerprint_rules(rules))
    _change_all_members(access, admin, *marks, *earlier, ("ACL", "SETUSER", user, *login, *rules))


def _list_rules(access: Access, before_7: bool) -> list[str]:
    """Return the ACL rules of a login. A later rule wins."""
    rules = ["~*", "&*", "+@all", "-@dangerous", *USUAL.split(), *REDIS_INSPECTION]
    if access.database:
        rules += ["-select", *(f"+select|{part.database}" for part in access.parts), "-move", "-copy"]
    if access.binding.read_only:
        rules += ["-@write", "-publish"]
    elif not before_7:
        rules += SINCE_7
    return [*rules, *(f"+{right}" for right in access.binding.rights)]


def _check_rights(access: Access, master: Peer) -> None:
    """Raise ConfigError for a right that Redis does not know. They are tried on a disabled user."""
    if access.binding.rights:
        trial = ("ACL", "SETUSER", TRIAL, *(f"+{right}" for right in access.binding.rights))
        with closing(Session(master, SECONDS)) as session:
            reply, _ = session.ask([trial, ("ACL", "DELUSER", TRIAL)])
        if isinstance(reply, ResponseError):
            raise access.refuse_rights(reply)


def revoke_login(access: Access, user: str, admin: str, host: Host) -> None:
    """Remove the user from every member."""
    _change_all_members(access, admin, ("ACL", "DELUSER", user))


def drop_database(access: Access, admin: str, host: Host) -> None:
    """Delete the keys, and then the mark."""
    with closing(Session(_locate_master(access, admin), SECONDS)) as session:
        if _name_mark(access) in session.call("ACL", "USERS"):
            session.call("SELECT", access.database or "0")
            session.call("FLUSHDB" if access.database else "FLUSHALL", "ASYNC")
    _change_all_members(access, admin, ("ACL", "DELUSER", _name_mark(access)))


def _locate_master(access: Access, admin: str) -> Peer:
    return Peer(*access.store.at, access.store.admin, admin)


def _name_mark(access: Access) -> str:
    return f"{MARK}{access.database}:{access.owner}"


def _list_marks(master: Peer) -> Iterator[tuple[str, str, str]]:
    for name in call(master, SECONDS, "ACL", "USERS"):
        if name.startswith(MARK):
            database, _, owner = name.removeprefix(MARK).partition(":")
            yield name, database, owner


def _list_rivals(access: Access, master: Peer) -> Iterator[str]:
    """Yield the other owners of a binding's database. A binding without a number has all databases."""
    for _, database, owner in _list_marks(master):
        if owner != access.owner and (database == access.database or "" in (database, access.database)):
            yield owner


def _change_all_members(access: Access, admin: str, *commands: Command) -> None:
    change_users(_locate_master(access, admin), SECONDS, *commands)
    for at in access.store.members.values():
        try:
            change_users(Peer(*at, access.store.admin, admin), SECONDS, *commands)
        except Failure as error:
            # A member that is down copies the users when it is back.
            if not isinstance(error.cause, OSError):
                raise
