"""Sends the files that a program has closed without a sync. Linux would keep them in this node's memory for half a minute."""

from __future__ import annotations

import select
import threading
from contextlib import suppress
from pathlib import Path

from .changes import LIBC, open_directory, read_changes, watch_changes
from .journals import Journals, needs_flush

# What is closed within this time shares one flush.
GATHER_SECONDS = 0.05
IDLE_SECONDS = 1.0


def flush_changes(root: Path, over: threading.Event) -> None:
    """Flush the file system at ``root`` after each change, until ``over`` is set. OSError if the kernel does not report changes."""
    journals = Journals(root)
    with watch_changes(root) as events:
        poll = select.poll()
        poll.register(events, select.POLLIN)
        _flush(root)
        while not over.is_set():
            changes = list(read_changes(events)) if poll.poll(1000 * IDLE_SECONDS) else []
            # Before the pause too, so that a database's first commit has its flag.
            journals.fit_directories(changes)
            if any(map(needs_flush, changes)) and not over.wait(GATHER_SECONDS):
                journals.fit_directories(read_changes(events))
                _flush(root)


def _flush(root: Path) -> None:
    with suppress(FileNotFoundError), open_directory(root) as directory:
        LIBC.syncfs(directory)
