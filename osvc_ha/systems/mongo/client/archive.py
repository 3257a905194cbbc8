"""An archive of mongodump, as mongorestore has to get it.

mongorestore replays the oplog with the validators in force, whatever its options say. But a write in the oplog may be older than its
collection's validator, or may have bypassed it. So on their way to mongorestore all validators are switched off.

An archive is MAGIC and a row of parts. A part is a header, documents in BSON, and END. The first part describes the collections. The header
of each other part names a collection; the last one of a collection has the checksum of its documents.
"""

from __future__ import annotations

import json
import os
import threading
from collections import deque
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, BinaryIO

from osvc_ha.host import Host
from osvc_ha.machine import scratch
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError

MAGIC = bytes.fromhex("6de29981")
END = b"\xff" * 4
# An entry of the oplog may be a little larger than the 16 MB of a document.
LARGEST = 17 * 1024 * 1024
# `op: "c"` in BSON. Other entries of the oplog are not decoded.
COMMAND = b"\x02op\x00\x02\x00\x00\x00c\x00"
BUCKETS = "system.buckets."
ONES = 2**64 - 1
Document = Mapping[str, Any]


def _table() -> Iterator[int]:
    for value in range(256):
        for _ in range(8):
            value = value >> 1 ^ 0xC96C5795D7870F42 * (value & 1)
        yield value


TABLE = tuple(_table())


def crc64(data: bytes, before: int = 0) -> int:
    """Return the CRC-64 with ECMA's polynomial, as Go computes it. before: that of the bytes in front of these."""
    value = before ^ ONES
    for byte in data:
        value = TABLE[(value ^ byte) & 0xFF] ^ value >> 8
    return value ^ ONES


class Archive:
    """Reads a dump. levels: (database, collection) -> the validationLevel that it has to get back, once all has been read."""

    def __init__(self, file: Path) -> None:
        self.levels: dict[tuple[str, str], str] = {}
        self._file = file
        self._obstacle = ""
        # The checksums of the oplog, as it was read and as it is passed on.
        self._read = self._passed = 0

    @contextmanager
    def piped(self, host: Host) -> Iterator[Path]:
        """Yield a named pipe from which it can be read once."""
        errors: list[HaError] = []

        def feed() -> None:
            try:
                with suppress(BrokenPipeError), open(pipe, "wb") as sink:
                    sink.writelines(self.chunks())
            except ConfigError as error:
                # It explains the reader's error, so it comes first.
                errors.insert(0, error)

        with scratch.folder(host) as folder:
            os.mkfifo(pipe := folder / "archive")
            feeder = threading.Thread(target=feed, daemon=True)
            feeder.start()
            try:
                yield pipe
            except ApplyError as error:
                errors.append(error)
            finally:
                # It may still wait for a reader that never came.
                while feeder.is_alive():
                    os.close(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK))
                    feeder.join(0.05)
        if errors:
            raise errors[0]

    def check(self) -> None:
        """Read it all. ApplyError when mongorestore could not replay its oplog."""
        deque(self.chunks(), 0)
        if self._obstacle:
            raise ApplyError(f"{self._obstacle} during the dump, which mongorestore cannot replay")

    def chunks(self) -> Iterator[bytes]:
        """Yield its bytes, with the changes. ConfigError where it is damaged."""
        from bson.errors import BSONError

        try:
            with open(self._file, "rb") as source:
                yield source.read(len(MAGIC))
                yield from map(self._described, _part(source))
                yield END
                while source.peek(1):
                    yield from self._collection(_part(source))
                    yield END
        except (OSError, BSONError, ValueError, LookupError) as error:
            raise ConfigError(f"{self._file}: is damaged or cannot be read ({error}); name another") from error

    def _described(self, raw: bytes) -> bytes:
        entry = _decoded(raw)
        reported = json.loads(entry.get("metadata") or "{}")
        if not self._notes(entry.get("db", ""), entry.get("collection", ""), reported.get("options") or {}):
            return raw
        reported["options"]["validationLevel"] = "off"
        return _encoded({**entry, "metadata": json.dumps(reported)})

    def _collection(self, part: Iterator[bytes]) -> Iterator[bytes]:
        raw = next(part, b"")
        header = _decoded(raw)
        if (header["db"], header["collection"]) != ("", "oplog"):
            yield raw
            yield from part
            return
        from bson.int64 import Int64

        # Where the checksum did not fit, it still does not.
        crc = (header["CRC"] ^ self._read ^ self._passed) & ONES
        yield _encoded({**header, "CRC": Int64(crc - (crc >> 63 << 64))}) if header["EOF"] else raw
        for read in part:
            passed = b"".join(map(_encoded, self._entries(_decoded(read)))) if COMMAND in read else read
            same = (read, self._read) == (passed, self._passed)
            self._read = crc64(read, self._read)
            self._passed = self._read if same else crc64(passed, self._passed)
            yield passed

    def _entries(self, entry: Document) -> Iterator[Document]:
        """Yield what is replayed in place of an entry of the oplog."""
        command: Document = entry["o"] if entry["op"] == "c" else {"": ""}
        database = entry["ns"].partition(".")[0]
        (word, what) = next(iter(command.items()))
        if word in ("create", "drop"):
            self.levels.pop((database, what), None)
        if word == "collMod" and command.get("index", {}).keys() & {"prepareUnique", "unique", "forceNonUnique"}:
            self._obstacle = f"the uniqueness of an index of {database}.{what} was changed"
        if word == "applyOps":
            yield {**entry, "o": {**command, word: [entry for inner in what for entry in self._entries(inner)]}}
        elif word in ("create", "collMod") and self._notes(database, what, command):
            yield {**entry, "o": {**command, "validationLevel": "off"}}
        else:
            yield entry
        if word == "drop" and what.startswith(BUCKETS):
            # mongorestore keeps the indexes of a time series under its own name, and would create a collection for them.
            yield {**entry, "o": {"drop": what.removeprefix(BUCKETS)}}

    def _notes(self, database: str, collection: str, options: Document) -> bool:
        """Do these options bear on a validator? Then its level is noted. MongoDB's own validators cannot be switched off."""
        own = collection.startswith("system.") or {"timeseries", "encryptedFields"} & options.keys()
        if own or not {"validator", "validationLevel"} & options.keys():
            return False
        self.levels[database, collection] = options.get("validationLevel") or self.levels.get((database, collection), "strict")
        return True


def _part(source: BinaryIO) -> Iterator[bytes]:
    while (head := source.read(4)) != END:
        size = int.from_bytes(head, "little")
        if not 4 < size <= LARGEST or len(raw := head + source.read(size - 4)) != size:
            raise ValueError(f"no document ends at byte {source.tell()}")
        yield raw


def _decoded(raw: bytes) -> Document:
    """Inner documents stay bytes, so nothing in them is changed by Python's types."""
    from bson.raw_bson import RawBSONDocument

    return RawBSONDocument(raw)


def _encoded(document: Document) -> bytes:
    import bson

    return bson.encode(document)
