"""A MongoDB client, as a program: ``python -m osvc_ha.lab.mongo_client RECORDS URI COLLECTION RATE [anew|each]``.

By default one driver lasts, as in an application. A driver tries a lost server only twice a second, and so measures its own pause. With
`anew` a new driver begins after each error, as soon as a mongod answers. With `each` a new driver begins for each insert.
"""

from __future__ import annotations

import socket
import struct
import sys
import time

import bson
from pymongo.errors import AutoReconnect, PyMongoError, ServerSelectionTimeoutError
from pymongo.uri_parser import parse_uri

from osvc_ha.admin.drill.ledger import Outcome
from osvc_ha.plugins.collection import Collection

from .worker import Worker, work

PATIENCE = 0.1
OP_MSG = 2013


def answers(address: tuple[str, int]) -> bool:
    """Does a mongod there say anything to ``hello``?"""
    body = bytes(5) + bson.encode({"hello": 1, "$db": "admin"})
    try:
        with socket.create_connection(address, PATIENCE) as wire:
            wire.sendall(struct.pack("<iiii", 16 + len(body), 1, 0, OP_MSG) + body)
            return bool(wire.recv(16))
    except OSError:
        return False


def _judge(error: Exception, connected: bool) -> tuple[Outcome, bool]:
    if not connected or isinstance(error, ServerSelectionTimeoutError):
        return (Outcome.TIMEOUT if connected else Outcome.REFUSED), False
    # For its log. Not the error's text, which may quote the login.
    print(f"{time.time():.3f}: {type(error).__name__}, code {getattr(error, 'code', None)}", file=sys.stderr)
    return (Outcome.RESET if isinstance(error, AutoReconnect) else Outcome.ERROR), True


def main(records: str, uri: str, collection: str, rate: str, mode: str = "") -> None:
    """Run the client."""

    def connect() -> Collection:
        if mode == "anew" and not answers(parse_uri(uri)["nodelist"][0]):
            raise ConnectionRefusedError
        return Collection(uri, collection, **({"retryWrites": False} if mode == "anew" else {}))

    work(Worker(connect, (PyMongoError, ConnectionRefusedError), _judge, mode != "each", not mode), float(rate), records)


if __name__ == "__main__":
    main(*sys.argv[1:])
