"""Recognises a database by its files. A container has written them, so no link is followed and each search is bounded."""

from __future__ import annotations

import os
import re
import stat
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path

from osvc_ha.cluster.databases import SQLITE, SQLITE_WAL, Database, recognise_database
from osvc_ha.machine.untrusted import open_entry, read_start, read_type

ROOT = Path("/")
MOST_DIRECTORIES = 20_000
MOST_ENTRIES = 5000
SQLITE_HEADER = b"SQLite format 3\0"
ROLLBACK_VERSIONS = b"\1\1"
WAL_VERSIONS = b"\2\2"
SQLITE_NAME = re.compile(r"\.(db3?|sqlite3?)\Z")


def walk_folder(folder: str) -> Iterator[tuple[str, list[os.DirEntry[str]]]]:
    """Yield each directory with its entries. The upper ones come first, so that a tree of uploads hides no database beside it."""
    waiting = deque([folder])
    left = MOST_DIRECTORIES
    while waiting:
        directory = waiting.popleft()
        with suppress(OSError), open_entry(ROOT, directory, stat.S_IFDIR) as descriptor, os.scandir(descriptor) as listing:
            entries = sorted(islice(listing, MOST_ENTRIES), key=lambda entry: entry.name)
            below = [os.path.join(directory, entry.name) for entry in entries if entry.is_dir(follow_symlinks=False)][:left]
            waiting += below
            left -= len(below)
            yield directory, entries


def find_database(path: str) -> Database | None:
    """Return the database that a file is, or that a folder has. A server comes before an embedded one. path: absolute, without links."""
    if read_type(ROOT, path) == stat.S_IFREG:
        return _find_sqlite(path)
    embedded = None
    for directory, entries in walk_folder(path):
        found = recognise_database(directory, [entry.name for entry in entries])
        if found and found.is_server:
            return found
        embedded = embedded or found
    return embedded


def has_rollback_journal(root: Path, name: str) -> bool:
    """Is this entry a database of SQLite without WAL?"""
    header = read_start(root, name, 20)
    return header.startswith(SQLITE_HEADER) and header[18:] == ROLLBACK_VERSIONS


def _find_sqlite(path: str) -> Database | None:
    """People make an empty file for the mount before the first start."""
    header = read_start(ROOT, path, 20)
    if header.startswith(SQLITE_HEADER) or (not header and SQLITE_NAME.search(path)):
        return Database(SQLITE_WAL if header[18:] == WAL_VERSIONS else SQLITE, path)
    return None
