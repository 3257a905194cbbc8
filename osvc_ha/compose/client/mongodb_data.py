"""The Mover of MongoDB. Documents travel as they are stored, so no type changes."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, List

from bson import CodecOptions, decode_all
from bson.raw_bson import RawBSONDocument
from pymongo import WriteConcern
from pymongo.errors import OperationFailure

from osvc_ha.cluster.bindings import RESERVED
from osvc_ha.cluster.stores import MONGODB
from osvc_ha.systems.application.client.mongodb_logins import client_of

from .copying import Copying, other_databases, refuse

SECONDS = 3600.0


@contextmanager
def _target(copying: Copying) -> Iterator[Any]:
    store = copying.access.store
    with client_of(store, store.admin, copying.admin, store.database, SECONDS) as client:
        yield client.get_database(copying.access.database, write_concern=WriteConcern("majority"))


def has_data(copying: Copying) -> bool:
    """Has the database a collection?"""
    with _target(copying) as database:
        return bool(database.list_collection_names())


def copy(copying: Copying, user: str, password: str) -> List[str]:
    """Copy each collection and view, with its options and indexes."""
    server = copying.access.store._replace(at=(copying.address, MONGODB.port))
    with client_of(server, copying.old.user, copying.old.password, "admin", SECONDS) as client, _target(copying) as new:
        old, total = client[copying.old.old_database], 0
        obstacles = other_databases((name for name in client.list_database_names() if name not in RESERVED), copying)
        for about in (
            about for about in list(old.list_collections()) if about["name"] == "system.js" or not about["name"].startswith("system.")
        ):
            try:
                new.command({"create": about["name"], **about["options"]})
                total += 0 if about["type"] == "view" else _copy_collection(old[about["name"]], new[about["name"]], copying)
            except OperationFailure as error:
                obstacles.append(f"the collection {about['name']}: {(error.details or {}).get('errmsg', 'a document is refused')}")
    refuse(obstacles)
    return [f"gets {total} documents"]


def _copy_collection(old: Any, new: Any, copying: Copying) -> int:
    for batch in filter(None, old.find_raw_batches()):
        copying.host.sleep(0)
        new.insert_many(decode_all(batch, CodecOptions(RawBSONDocument)), bypass_document_validation=True)
    indexes = [{key: value for key, value in index.items() if key not in ("v", "ns")} for index in old.list_indexes()]
    if indexes := [index for index in indexes if index["name"] != "_id_" and not index.get("clustered")]:
        new.database.command("createIndexes", new.name, indexes=indexes)
    return int(new.count_documents({}))
