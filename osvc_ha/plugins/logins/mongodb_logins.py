"""The Dialect of MongoDB. A role that nobody has marks whose data a database holds: its one privilege names the application."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from pymongo import MongoClient
from pymongo.errors import OperationFailure, PyMongoError

from osvc_ha.cluster.bindings import OURS, Access
from osvc_ha.cluster.stores import Store
from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.values import joined

CHECK_SECONDS = 3.0
SECONDS = 15.0
MARK = f"{OURS}owner"
AUTHENTICATION_FAILED = 18
MAJORITY = {"w": "majority"}


@contextmanager
def open_client(store: Store, user: str, password: str, source: str, seconds: float) -> Iterator[Any]:
    """Yield a client at the store's listener. Its errors become ApplyError."""
    limit = int(1000 * distance.allow(seconds, 4, *(address for address, _ in store.members.values())))
    options: Any = {"socketTimeoutMS": limit, **dict.fromkeys(("connectTimeoutMS", "serverSelectionTimeoutMS"), min(limit, 30_000))}
    if user:
        options.update(username=user, password=password, authSource=source)
    try:
        client: Any = MongoClient(joined(*store.at), directConnection=True, **options)
        with client:
            yield client
    except PyMongoError as error:
        raise ApplyError(str(error).partition(", ")[0]) from error


@contextmanager
def _open_database(access: Access, admin: str) -> Iterator[Any]:
    with open_client(access.store, access.store.admin, admin, access.store.database, SECONDS) as client:
        yield client[access.database]


def find_refusal(store: Store, user: str, password: str, database: str, host: Host) -> str:
    """Log in through the listener."""
    with open_client(store, user, password, database, CHECK_SECONDS) as client:
        try:
            client[database].command("ping")
        except OperationFailure as error:
            if error.code != AUTHENTICATION_FAILED:
                raise
            return "authentication failed"
    return ""


def _read_owner(database: Any) -> str:
    roles = database.command("rolesInfo", MARK, showPrivileges=True)["roles"]
    return "".join(privilege["resource"].get("collection", "") for role in roles for privilege in role["privileges"])


def _read_maker(database: Any, user: str) -> str | None:
    """Return whose mark a user has; "" for a person's user, and None without the user."""
    return next((found.get("customData", {}).get("osvc_ha", "") for found in database.command("usersInfo", user)["users"]), None)


def grant_login(access: Access, user: str, password: str, admin: str, host: Host) -> None:
    """Check everything, then mark the databases, and make the user in the main one."""
    with _open_database(access, admin) as database:
        client = database.client
        maker = _read_maker(database, user)
        roles = list(_list_roles(access))
        owners = {part.database: _read_owner(client[part.database]) for part in access.parts}
        for part in access.parts:
            owner = owners[part.database]
            if owner != part.owner and (owner or client[part.database].list_collection_names()):
                raise part.taken(owner)
        if maker not in (None, access.binding.key):
            raise access.foreign(user)
        for role in roles:
            if access.binding.rights and not database.command("rolesInfo", role)["roles"]:
                raise access.refuse_rights(f"the database {role['db']} has no role {role['role']}; a role of admin needs @admin")
        for part in access.parts:
            if not owners[part.database]:
                named = {"resource": {"db": part.database, "collection": part.owner}, "actions": ["find"]}
                client[part.database].command("createRole", MARK, privileges=[named], roles=[], writeConcern=MAJORITY)
        fields = {"pwd": password, "roles": roles, "customData": {"osvc_ha": access.binding.key}}
        database.command("updateUser" if maker else "createUser", user, **fields, writeConcern=MAJORITY)
        # A user belongs to a database, so a binding that had another one before has left its users there.
        for earlier in _list_users(client, access):
            if earlier["db"] != access.database:
                client[earlier["db"]].command("dropUser", earlier["user"], writeConcern=MAJORITY)


def _list_users(client: Any, access: Access) -> list[dict[str, Any]]:
    """Return the users that a binding has made, in all databases."""
    return list(client.admin.command("usersInfo", {"forAllDBs": True}, filter={"customData.osvc_ha": access.binding.key})["users"])


def _list_roles(access: Access) -> Iterator[dict[str, str]]:
    """Yield the user's roles. One without @DATABASE holds in each database of the binding."""
    for right in ("read" if access.binding.read_only else "readWrite", *access.binding.rights):
        role, _, named = right.partition("@")
        databases = [named] if named else [part.database for part in access.parts]
        for database in databases:
            yield {"role": role, "db": database}


def revoke_login(access: Access, user: str, admin: str, host: Host) -> None:
    """Remove the user. Its sessions lose their rights."""
    with open_client(access.store, access.store.admin, admin, access.store.database, SECONDS) as client:
        for found in _list_users(client, access):
            if found["user"] == user:
                client[found["db"]].command("dropUser", user, writeConcern=MAJORITY)


def drop_database(access: Access, admin: str, host: Host) -> None:
    """Drop the database, and then the mark."""
    with _open_database(access, admin) as database:
        if _read_owner(database) == access.owner:
            database.command("dropDatabase", writeConcern=MAJORITY)
            database.command("dropRole", MARK, writeConcern=MAJORITY)
