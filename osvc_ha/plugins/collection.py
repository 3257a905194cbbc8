"""Keeps the numbers of a load client in a collection of MongoDB."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import pymongo

from osvc_ha.plugins.drills import SCRATCH


class Collection:
    """The Store for MongoDB. options: as MongoClient takes them."""

    def __init__(self, uri: str, name: str = "numbers", **options: Any) -> None:
        self._client: Any = pymongo.MongoClient(uri, **options)
        self._numbers = self._client[SCRATCH][name]

    def prepare(self) -> None:
        """Create the collection."""
        self._client[SCRATCH].create_collection(self._numbers.name)

    def write(self, number: int) -> None:
        """Insert one document."""
        self._numbers.insert_one({"_id": number})

    def newest(self, count: int) -> Iterable[int]:
        """Read the highest numbers; all of them for a count of 0."""
        return [document["_id"] for document in self._numbers.find().sort("_id", -1).limit(count)]

    def drop(self) -> None:
        """Drop the collection."""
        self._numbers.drop()

    def close(self) -> None:
        """End the connections."""
        self._client.close()
