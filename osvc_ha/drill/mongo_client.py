"""A MongoDB client as an application has it, as a program: ``python -m osvc_ha.drill.mongo_client RECORDS URI COLLECTION RATE [anew]``.

Inserts numbers one after the other, with what the URI says: w=majority, retryWrites. It stops when its standard input ends.
"""

from __future__ import annotations

import socket
import struct
import sys
import time
from collections.abc import Sequence
from typing import Any, Optional, Tuple

import bson
import pymongo
from pymongo.errors import AutoReconnect, PyMongoError, ServerSelectionTimeoutError
from pymongo.uri_parser import parse_uri

from .client import follow
from .ledger import Op, Outcome

DATABASE = "osvc_ha_drill"
PATIENCE = 0.1
OP_MSG = 2013


class Inserter:
    """One insert after the other, through the driver's own idea of where the primary is."""

    def __init__(self, uri: str, collection: str, **options: Any) -> None:
        self._client: Any = pymongo.MongoClient(uri, **options)
        self._collection = self._client.get_database(DATABASE).get_collection(collection)

    def operate(self, number: int) -> Op:
        """One insert, with the driver's one retry of it."""
        at, began = time.time(), time.perf_counter()
        outcome, unknown = Outcome.OK, False
        try:
            self._collection.insert_one({"_id": number})
        except ServerSelectionTimeoutError:
            outcome = Outcome.TIMEOUT
        except PyMongoError as error:
            outcome, unknown = Outcome.RESET if isinstance(error, AutoReconnect) else Outcome.ERROR, True
            # For its log. Not the error's text, which may quote the login.
            print(f"insert {number} at {at:.3f}: {type(error).__name__}, code {getattr(error, 'code', None)}", file=sys.stderr)
        return Op(number, at, time.perf_counter() - began, outcome, unknown)

    def close(self) -> None:
        """Close its connections."""
        self._client.close()


class Reconnecting:
    """Begins a new driver after an error, as soon as a mongod answers.

    A driver that retries by itself tries a server that it lost only twice a second, and so measures its own pause.
    """

    def __init__(self, uri: str, collection: str) -> None:
        self._uri, self._collection = uri, collection
        self._address: Tuple[str, int] = parse_uri(uri)["nodelist"][0]
        self._inserter: Optional[Inserter] = None

    def operate(self, number: int) -> Op:
        """One insert; refused while nobody answers."""
        at, began = time.time(), time.perf_counter()
        if self._inserter is None:
            if not answers(self._address):
                return Op(number, at, time.perf_counter() - began, Outcome.REFUSED)
            self._inserter = Inserter(self._uri, self._collection, retryWrites=False)
        done = self._inserter.operate(number)
        if not done.ok:
            self._inserter.close()
            self._inserter = None
        return done


def answers(address: Tuple[str, int]) -> bool:
    """Does a mongod there say anything to ``hello``?"""
    body = bytes(5) + bson.encode({"hello": 1, "$db": "admin"})
    try:
        with socket.create_connection(address, PATIENCE) as wire:
            wire.sendall(struct.pack("<iiii", 16 + len(body), 1, 0, OP_MSG) + body)
            return bool(wire.recv(16))
    except OSError:
        return False


def main(argv: Sequence[str]) -> int:
    """records uri collection rate [anew]."""
    records, uri, collection, rate = argv[:4]
    with open(records, "a", buffering=1, encoding="ascii") as sink:
        client = Reconnecting(uri, collection) if "anew" in argv[4:] else Inserter(uri, collection)
        follow(client, float(rate), sink, sys.stdin.fileno())
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
