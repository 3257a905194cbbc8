"""Takes a consistent snapshot of a SQLite database that an application may be writing to."""

from __future__ import annotations

import os
import stat
import sys
import time
from contextlib import suppress
from pathlib import Path

from osvc_ha.machine.confinement import SOURCE, confine_folder
from osvc_ha.machine.database_files import SQLITE_HEADER
from osvc_ha.machine.untrusted import copy_attributes, read_start, read_type, stat_entry
from osvc_ha.planner.errors import ApplyError

from .names import LONGEST_PART, count_bytes
from .outgoing import Outgoing

# SQLite builds the last one anew from the others.
SUFFIXES = ("", "-wal", "-journal", "-shm")
# A write within one tick of the kernel's clock leaves a file's times as they are.
TICK = 0.02
BACKUP = Path(__file__).with_name("sqlite_backup.py")
BACKUP_SECONDS = 3600.0


def find_database(root: Path, name: str) -> str:
    """Return the database that an entry belongs to, even a removed journal; "" for any other entry."""
    for base in (name.removesuffix(suffix) for suffix in SUFFIXES if name.endswith(suffix)):
        if not base.endswith("/") and _is_database(root, base) and name in list_files(root, base):
            return base
    return ""


def _is_database(root: Path, name: str) -> bool:
    return read_start(root, name, len(SQLITE_HEADER)) == SQLITE_HEADER


def list_files(root: Path, database: str) -> set[str]:
    """Return a database's files, also the missing ones. A directory, a link or another database only has the name of one."""
    room = LONGEST_PART - count_bytes(database.rpartition("/")[2])
    names = (database + suffix for suffix in SUFFIXES[1:] if len(suffix) <= room)
    return {database, *(name for name in names if read_type(root, name) in (0, stat.S_IFREG) and not _is_database(root, name))}


def take_snapshot(database: str, files: set[str], outgoing: Outgoing) -> bool:
    """Copy a database. Return whether the copy is exact; if not, take another one later.

    Files that do not change meanwhile are what a power cut would leave. They need no lock, and arrive byte for byte.
    """
    root = outgoing.data
    needed = files - {database + SUFFIXES[-1]}
    outgoing.drop_files(files)
    with suppress(FileNotFoundError):
        before = _read_stamps(root, needed)
        time.sleep(max(0.0, min(TICK, max((stamp[0] for stamp in before.values()), default=0) / 1e9 + TICK - time.time())))
        if database in before and before == _read_stamps(root, needed):
            for file in before:
                outgoing.copy_file(file)
            if before == _read_stamps(root, needed):
                return True
    outgoing.drop_files(files)
    _back_up(database, outgoing)
    return False


def _read_stamps(root: Path, files: set[str]) -> dict[str, tuple[int, ...]]:
    return {file: (facts.st_ctime_ns, facts.st_size, facts.st_ino) for file in files if (facts := stat_entry(root, file))}


def _back_up(database: str, outgoing: Outgoing) -> None:
    parent, _, last = database.rpartition("/")
    argv = [*confine_folder(SOURCE, outgoing.data, parent), sys.executable, "-IS", str(BACKUP), SOURCE, last, str(outgoing.draft)]
    with outgoing.add_file(database) as (original, copy):
        if (done := outgoing.host.run(argv, BACKUP_SECONDS)).code:
            raise ApplyError(f"it changes all the time, and SQLite cannot read it ({done.words}); if that lasts, replicate it as a mirror")
        copy_attributes(original, copy)
        # So that no comparison of times takes it for the original.
        os.utime(copy)
