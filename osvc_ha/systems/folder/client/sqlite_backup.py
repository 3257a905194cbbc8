"""Copies a busy database by SQLite's backup. This is a program of its own, with the arguments DIRECTORY NAME COPY.

SQLite resolves symbolic links by itself, and opens the files beside a database by their paths. So DIRECTORY becomes the root of this
process. It imports nothing of osvc_ha, for a quick start.
"""

from __future__ import annotations

import os
import signal
import sqlite3
import sys
import time
from contextlib import closing

BUSY_SECONDS = 10


def back_up_database(directory: str, name: str, copy: str) -> None:
    """Write one committed state of a database to a new file."""
    with closing(sqlite3.connect(copy)) as target:
        target.executescript("PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA schema_version")
        os.chroot(directory)
        os.chdir("/")
        # SQLite would wait for ever on a pipe that has the name of a journal.
        signal.alarm(BUSY_SECONDS + 2)
        with closing(sqlite3.connect(f"file:/%{os.fsencode(name).hex('%')}?mode=ro", timeout=0, uri=True)) as source:
            _begin_reading(source)
            signal.alarm(0)
            source.backup(target)


def _begin_reading(source: sqlite3.Connection) -> None:
    """Get the lock. SQLite's own wait tries ten times a second, and would miss the short gaps of a busy writer."""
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


if __name__ == "__main__":
    try:
        back_up_database(*sys.argv[1:])
    except (sqlite3.Error, OSError) as failure:
        sys.exit(str(failure))
