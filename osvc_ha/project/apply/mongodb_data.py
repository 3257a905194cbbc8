"""The Mover of MongoDB. Documents travel as they are stored, so no type changes.

The binding's login creates everything, because a view reads with its creator's rights. The administrator only inserts the documents:
some may be older than their validator, and the login may not bypass that.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any, Dict, List, NamedTuple

from bson import CodecOptions, decode_all
from bson.errors import BSONError
from bson.raw_bson import RawBSONDocument
from pymongo import WriteConcern
from pymongo.errors import OperationFailure

from osvc_ha.planner.errors import ApplyError
from osvc_ha.plugins.logins.mongodb_logins import open_client

from .copying import Copied, Copying, describe_change, find_differences, note_users, other_databases, refuse

SECONDS = 3600.0
# What the application's writes cause in a trial: NamespaceNotFound, CappedPositionLost, QueryPlanKilled, and DuplicateKey when a value
# has passed from a document that was read to one that was not.
DISTURBED = (26, 136, 175, 11000)
SIMPLE = {"locale": "simple"}
Document = Mapping[str, Any]


class Databases(NamedTuple):
    """Holds the old database, and the new one as the binding's login and as the administrator."""

    old: Any
    new: Any
    admin: Any


@contextmanager
def _open_as_admin(copying: Copying) -> Iterator[Any]:
    store = copying.access.store
    with open_client(store, store.admin, copying.admin, store.database, SECONDS) as client:
        yield client.get_database(copying.access.database, write_concern=WriteConcern("majority"))


def has_data(copying: Copying) -> bool:
    """Has the database a collection?"""
    with _open_as_admin(copying) as database:
        return bool(database.list_collection_names())


def copy(copying: Copying, user: str, password: str) -> Copied:
    """Copy and compare each collection and view, with its options and indexes."""
    store = copying.access.store
    name = copying.access.database
    source = open_client(
        store._replace(at=(copying.address, store.kind.clients.port)), copying.old.user, copying.old.password, "admin", SECONDS
    )
    with source as old, open_client(store, user, password, name, SECONDS) as new, _open_as_admin(copying) as admin:
        try:
            return _copy_database(Databases(old[copying.old.old_database], new[name], admin), copying)
        except BSONError as error:
            raise ApplyError(f"an answer of the old server cannot be read ({error}); {copying.keep}") from error


def _copy_database(databases: Databases, copying: Copying) -> Copied:
    client = databases.old.client
    collections = _list_collections(databases.old)
    total = 0
    others = (name for name in client.list_database_names() if name not in ("config", "local", databases.old.name))
    obstacles = other_databases((name for name in others if _list_collections(client[name])), copying)
    for name, options in collections.items():
        try:
            databases.new.command({"create": name, **options})
            if "viewOn" not in options:
                indexes = _list_indexes(databases.old[name])
                total += _copy_documents(databases, name, options, indexes, copying)
                _copy_indexes(databases.new[name], options, indexes)
        except OperationFailure as error:
            cause = (error.details or {}).get("writeErrors", [error.details or {}])[0]
            if not (copying.trial and cause.get("code") in DISTURBED):
                obstacles.append(f"the collection {name}: {cause.get('errmsg', 'a document is refused')}")
        except ApplyError as error:
            obstacles.append(f"the collection {name}: {error}")
    refuse(obstacles)
    refuse(find_differences(_describe_collections(collections), _describe_collections(_list_collections(databases.new))))
    return Copied(f"{total} documents", list(_note_changes(databases, copying)) if copying.trial else [])


def _list_collections(database: Any) -> Dict[str, Document]:
    """Map the user's collections and views to their options."""
    found = {about["name"]: _drop_icu_version(about["options"]) for about in database.list_collections()}
    return {name: options for name, options in found.items() if name == "system.js" or not name.startswith("system.")}


def _drop_icu_version(options: Document) -> Document:
    """Return options whose collation also fits a server that was built with another ICU."""
    collation = {key: value for key, value in options.get("collation", {}).items() if key != "version"}
    return {**options, "collation": collation} if collation else options


def _describe_collections(collections: Mapping[str, Document]) -> Dict[str, object]:
    """Return each option by itself, because another version may add some."""
    found: Dict[str, object] = {f"collection {name}": "" for name in collections}
    for name, options in collections.items():
        flat = {**options, **options.get("timeseries", {}), "timeseries": None}
        # Before 6.2, the size of a capped collection is rounded up.
        flat["size"] = (flat.get("size", 0) + 255) // 256 * 256
        found.update({f"option {option} of {name}": value for option, value in flat.items() if value})
    return found


def _read_batches(collection: Any, copying: Copying) -> Iterator[List[RawBSONDocument]]:
    for batch in filter(None, collection.find_raw_batches()):
        copying.host.sleep(0)
        yield decode_all(batch, CodecOptions(RawBSONDocument))


def _sum_checksums(documents: List[RawBSONDocument]) -> int:
    return sum(zlib.crc32(document.raw) for document in documents)


def _copy_documents(databases: Databases, name: str, options: Document, indexes: Mapping[str, Document], copying: Copying) -> int:
    """Copy and compare the documents, and return their number. A trial compares the copy with what it has read, byte for byte."""
    old = databases.old[name]
    new = databases.new[name]
    count = checksum = 0
    for documents in _read_batches(old, copying):
        databases.admin[name].insert_many(documents, bypass_document_validation=True)
        count = count + len(documents)
        checksum = checksum + _sum_checksums(documents)
    if "expireAfterSeconds" in options or (copying.trial and options.get("capped")):
        # The new server may have deleted some already.
        return count
    changes = copying.trial or any("expireAfterSeconds" in index for index in indexes.values())
    if (before := count if changes else old.count_documents({})) != (after := new.count_documents({})):
        raise ApplyError(f"it has {before} documents, and its copy has {after}; stop whatever else writes to it")
    # A time series does not keep the order of fields.
    if copying.trial and "timeseries" not in options and checksum != sum(map(_sum_checksums, _read_batches(new, copying))):
        raise ApplyError(f"the new server changes a document, as it does one with an empty timestamp; {copying.keep}")
    return count


def _list_indexes(collection: Any) -> Dict[str, Document]:
    """Return the indexes without the options that mean nothing."""
    return {
        f"index {index['name']}": {
            key: value for key, value in index.items() if key not in ("v", "ns", "background") and value is not False and value != SIMPLE
        }
        for index in map(_drop_icu_version, collection.list_indexes())
        if index["name"] != "_id_" and not index.get("clustered")
    }


def _copy_indexes(new: Any, options: Document, indexes: Mapping[str, Document]) -> None:
    if indexes:
        # An index that is listed without a collation has none. Created so, it would get that of its collection.
        default = {"collation": SIMPLE} if "collation" in options else {}
        new.database.command("createIndexes", new.name, indexes=[{**default, **index} for index in indexes.values()])
        refuse(find_differences(indexes, _list_indexes(new)))


def _note_changes(databases: Databases, copying: Copying) -> Iterator[str]:
    old = databases.old.client.admin
    new = databases.admin.client.admin
    with suppress(OperationFailure):
        users = old.command("usersInfo", {"forAllDBs": True})["users"]
        yield from note_users({user["user"] for user in users} - {copying.old.user})
    try:
        if chosen := old.command("getCmdLineOpts")["parsed"].get("setParameter"):
            before = old.command("getParameter", "*")
            after = new.command("getParameter", "*")
            yield from (describe_change(name, before.get(name), after.get(name)) for name in chosen if before.get(name) != after.get(name))
    except OperationFailure:
        yield "the settings were not compared, because a server does not show them"
