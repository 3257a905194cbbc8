"""Sends the files that a program has closed without a sync. Linux would keep them in this node's memory for half a minute."""

from __future__ import annotations

import threading
from contextlib import suppress
from pathlib import Path

from osvc_ha.machine.libc import LIBC
from osvc_ha.machine.untrusted import open_directory

from .changes import CHANGES, watch_changes
from .journals import needs_flush

# What is closed within this time shares one flush.
GATHER_SECONDS = 0.05


def flush_changes(root: Path, over: threading.Event) -> None:
    """Flush the file system at ``root`` after each change, until ``over`` is set. OSError if the kernel does not report changes."""
    with watch_changes(root, CHANGES) as watch:
        _flush(root)
        while not over.is_set():
            if any(map(needs_flush, watch.await_changes())) and not over.wait(GATHER_SECONDS):
                watch.drop_changes()
                _flush(root)


def _flush(root: Path) -> None:
    with suppress(FileNotFoundError), open_directory(root) as directory:
        LIBC.syncfs(directory)
