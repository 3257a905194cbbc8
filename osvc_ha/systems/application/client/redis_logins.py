"""The Dialect of Redis.

Redis replicates no users, so each member is told, the master first. A member that joins later copies them from its master
(systems/redis/plan/settings.py). A disabled user marks whose data a database holds.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from contextlib import closing
from typing import Tuple

from redis import AuthenticationError

from osvc_ha.cluster.bindings import OURS, Access
from osvc_ha.cluster.stores import Store
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.sentinel.blocking import Failure, Session, call, change_users
from osvc_ha.sentinel.connections import Command, Peer

SECONDS = 3.0
MARK = f"{OURS}owner:"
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


def refusal(store: Store, user: str, password: str, database: str, host: Host) -> str:
    """Log in through the listener."""
    try:
        call(Peer(*store.at, user, password), SECONDS, "PING")
    except Failure as error:
        if not isinstance(error.cause, AuthenticationError):
            raise
        return str(error.cause)
    return ""


def grant(access: Access, user: str, password: str, admin: str, host: Host) -> None:
    """Mark the database, and set the user on every member."""
    master, mark = _master(access, admin), _mark(access)
    if int(access.database or 0) >= (count := int(call(master, SECONDS, "CONFIG", "GET", "databases")[1])):
        raise ConfigError(f"{access.binding.label}.database={access.database}: {access.store.path} has the numbers 1 to {count - 1}")
    for owner in _rivals(access, master):
        raise access.taken(owner)
    old = "\nredis_version:6." in call(master, SECONDS, "INFO", "server")
    rules = ["reset", "on", f"#{hashlib.sha256(password.encode()).hexdigest()}", "~*", "&*", "+@all", "-@dangerous", *USUAL.split()]
    rules += ["-select", f"+select|{access.database}", "-move", "-copy"] if access.database else []
    rules += ["-@write", "-publish"] if access.binding.read_only else () if old else SINCE_7
    call(master, SECONDS, "ACL", "SETUSER", mark)
    if any(_rivals(access, master)):
        call(master, SECONDS, "ACL", "DELUSER", mark)
        raise ApplyError("another application asks for the database at the same moment")
    earlier = [
        ("ACL", "DELUSER", name) for name, database, owner in _marks(master) if access.database and (database, owner) == ("", access.owner)
    ]
    _everywhere(access, admin, ("ACL", "SETUSER", mark), *earlier, ("ACL", "SETUSER", user, *rules))


def revoke(access: Access, user: str, admin: str, host: Host) -> None:
    """Remove the user from every member."""
    _everywhere(access, admin, ("ACL", "DELUSER", user))


def drop(access: Access, admin: str, host: Host) -> None:
    """Delete the keys, and then the mark."""
    with closing(Session(_master(access, admin), SECONDS)) as session:
        if _mark(access) in session.call("ACL", "USERS"):
            session.call("SELECT", access.database or "0")
            session.call("FLUSHDB" if access.database else "FLUSHALL", "ASYNC")
    _everywhere(access, admin, ("ACL", "DELUSER", _mark(access)))


def _master(access: Access, admin: str) -> Peer:
    return Peer(*access.store.at, access.store.admin, admin)


def _mark(access: Access) -> str:
    return f"{MARK}{access.database}:{access.owner}"


def _marks(master: Peer) -> Iterator[Tuple[str, str, str]]:
    for name in call(master, SECONDS, "ACL", "USERS"):
        if name.startswith(MARK):
            database, _, owner = name.removeprefix(MARK).partition(":")
            yield name, database, owner


def _rivals(access: Access, master: Peer) -> Iterator[str]:
    """A binding without a number has all databases."""
    for _, database, owner in _marks(master):
        if owner != access.owner and (database == access.database or "" in (database, access.database)):
            yield owner


def _everywhere(access: Access, admin: str, *commands: Command) -> None:
    change_users(_master(access, admin), SECONDS, *commands)
    for at in access.store.members.values():
        try:
            change_users(Peer(*at, access.store.admin, admin), SECONDS, *commands)
        except Failure as error:
            # A member that is down copies the users when it is back.
            if not isinstance(error.cause, OSError):
                raise
