"""Takes a consistent snapshot of a SQLite database that an application may be writing to."""

from __future__ import annotations

import os
import shutil
import sqlite3
import stat
import time
from contextlib import closing, suppress
from pathlib import Path
from typing import Dict, Tuple

from osvc_ha.planner.errors import ApplyError

from .disk import mode_of

MAGIC = b"SQLite format 3\0"
# SQLite builds the last one anew from the others.
SUFFIXES = ("", "-wal", "-journal", "-shm")
# A write within one tick of the kernel's clock leaves a file's times as they are.
TICK = 0.02
BUSY_SECONDS = 10.0


def database_of(root: Path, name: str) -> str:
    """Return the database that an entry belongs to, even a removed journal; "" for any other entry."""
    for base in (name.removesuffix(suffix) for suffix in SUFFIXES if name.endswith(suffix)):
        with suppress(OSError):
            if stat.S_ISREG(mode_of(root, base)):
                with open(os.open(root / base, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb", 0) as file:
                    if file.read(len(MAGIC)) == MAGIC:
                        return base
    return ""


def snapshot(root: Path, name: str, to: Path) -> bool:
    """Copy a database to the same name below ``to``. Return whether the copy is exact; if not, take another one later.

    Files that do not change meanwhile are what a power cut would leave. They need no lock, and arrive byte for byte.
    """
    (to / name).parent.mkdir(parents=True, exist_ok=True)
    with suppress(FileNotFoundError):
        before = _stamps(root, name)
        time.sleep(max(0.0, min(TICK, max((stamp[0] for stamp in before.values()), default=0) / 1e9 + TICK - time.time())))
        if before == _stamps(root, name):
            for file in before:
                shutil.copyfile(root / file, to / file, follow_symlinks=False)
                _give_attributes(root / file, to / file)
            if before == _stamps(root, name):
                return True
    for suffix in SUFFIXES:
        (to / (name + suffix)).unlink(missing_ok=True)
    _back_up(root / name, to / name)
    _give_attributes(root / name, to / name)
    # So that no comparison of times takes it for the original.
    os.utime(to / name)
    return False


def _stamps(root: Path, name: str) -> Dict[str, Tuple[int, ...]]:
    found = {file: (root / file).lstat() for file in (name + suffix for suffix in SUFFIXES[:-1]) if stat.S_ISREG(mode_of(root, file))}
    return {file: (facts.st_ctime_ns, facts.st_size, facts.st_ino) for file, facts in found.items()}


def _back_up(database: Path, to: Path) -> None:
    try:
        with closing(sqlite3.connect(f"{database.as_uri()}?mode=ro", 0, uri=True)) as source, closing(sqlite3.connect(to)) as target:
            _begin_reading(source)
            target.execute("PRAGMA synchronous = OFF")
            source.backup(target)
    except sqlite3.Error as error:
        raise ApplyError(f"{database}: changes all the time, and SQLite cannot read it: {error}") from error


def _begin_reading(source: sqlite3.Connection) -> None:
    """SQLite's own wait tries ten times a second, and would miss the short gaps of a busy writer."""
    give_up = time.monotonic() + BUSY_SECONDS
    source.execute("BEGIN")
    while True:
        try:
            source.execute("PRAGMA schema_version").fetchall()
            return
        except sqlite3.OperationalError as error:
            if "locked" not in str(error) or time.monotonic() > give_up:
                raise
        time.sleep(0.001)


def _give_attributes(original: Path, copy: Path) -> None:
    owner = original.lstat()
    os.lchown(copy, owner.st_uid, owner.st_gid)
    shutil.copystat(original, copy, follow_symlinks=False)
