"""Makes the commits of SQLite's default mode last.

Such a commit ends by deleting its journal, and SQLite does not sync that. After a power cut the journal would be back, and undo the
commit. So a directory with such a database gets ext4's flag DIRSYNC. On all directories it would make each new file wait for the partner.
"""

from __future__ import annotations

import fcntl
from array import array
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from .changes import FAN_CLOSE_WRITE, FAN_CREATE, FAN_MOVED_TO, FAN_ONDIR, Change, open_directory, open_handle

# From linux/fs.h.
FS_IOC_GETFLAGS = 0x80086601
FS_IOC_SETFLAGS = 0x40086602
FS_DIRSYNC_FL = 0x10000
JOURNAL = b"-journal"
LOG = b"-wal"


class Journals:
    """Sets the flag where a journal appears, and takes it away where it is not needed."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._expected_log: tuple[bytes, bytes] | None = None

    def fit_directories(self, changes: Iterable[Change]) -> None:
        """Follow these changes."""
        for change in changes:
            if change.mask & FAN_CREATE:
                # The directory may be gone already.
                with suppress(OSError):
                    self._fit_directory(change)

    def _fit_directory(self, entry: Change) -> None:
        if entry.mask & FAN_ONDIR:
            # It has inherited the flag.
            with open_handle(entry.directory, self._root) as parent, open_directory(entry.name, parent) as directory:
                _set_flag(directory, False)
        elif entry.name.endswith(JOURNAL):
            self._expected_log = (entry.directory, entry.name.removesuffix(JOURNAL) + LOG)
            with open_handle(entry.directory, self._root) as directory:
                _set_flag(directory, True)
        elif (entry.directory, entry.name) == self._expected_log:
            # That journal was only for the change to WAL.
            self._expected_log = None
            with open_handle(entry.directory, self._root) as directory:
                _set_flag(directory, False)


def needs_flush(change: Change) -> bool:
    """A flush in the middle of a commit would only delay it. A journal's close counts, because another file may have such a name."""
    return not change.name.endswith(JOURNAL) or bool(change.mask & (FAN_CLOSE_WRITE | FAN_MOVED_TO | FAN_ONDIR))


def _set_flag(directory: int, is_wanted: bool) -> None:
    flags = array("I", [0])
    fcntl.ioctl(directory, FS_IOC_GETFLAGS, flags)
    if bool(flags[0] & FS_DIRSYNC_FL) != is_wanted:
        flags[0] ^= FS_DIRSYNC_FL
        fcntl.ioctl(directory, FS_IOC_SETFLAGS, flags)
