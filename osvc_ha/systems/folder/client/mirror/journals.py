"""Makes the commits of SQLite's default mode last.

Such a commit ends by deleting its journal, and SQLite does not sync that. After a power cut the journal would be back, and undo the
commit. So a directory with such a database gets ext4's flag DIRSYNC. On all directories it would make each new file wait for the partner.
"""

from __future__ import annotations

import fcntl
import os
import stat
import threading
from array import array
from contextlib import suppress
from pathlib import Path

from osvc_ha.machine.database_files import has_rollback_journal
from osvc_ha.machine.untrusted import list_entries, name_descriptor, open_entry, open_parent, walk_entries

from .changes import FAN_CLOSE_WRITE, FAN_CREATE, FAN_MOVED_TO, FAN_ONDIR, Change, open_handle, watch_changes

# From linux/fs.h.
FS_IOC_GETFLAGS = 0x80086601
FS_IOC_SETFLAGS = 0x40086602
FS_DIRSYNC_FL = 0x10000
JOURNAL = "-journal"
LOG = "-wal"
SMALLEST_PAGE = 512


def flag_databases(root: Path) -> None:
    """Set the flag for each database below ``root``."""
    for name, facts in walk_entries(root):
        if _has_pages(facts):
            with suppress(FileNotFoundError), open_parent(root, name) as (directory, last):
                _flag_database(directory, last)


def follow_databases(root: Path, over: threading.Event) -> None:
    """Keep the flags right until ``over`` is set. This needs a thread that never waits for a flush, to be ahead of a first commit."""
    flags = _Flags(root)
    with watch_changes(root, FAN_CREATE | FAN_CLOSE_WRITE | FAN_MOVED_TO | FAN_ONDIR) as watch:
        while not over.is_set():
            for change in watch.await_changes():
                # The entry may be gone already.
                with suppress(OSError):
                    flags.follow_change(change)


def needs_flush(change: Change) -> bool:
    """A flush in the middle of a commit would only delay it. A journal's close counts, because another file may have such a name."""
    return not change.name.endswith(JOURNAL) or bool(change.mask & (FAN_CLOSE_WRITE | FAN_MOVED_TO | FAN_ONDIR))


class _Flags:
    def __init__(self, root: Path) -> None:
        self._root = root
        self._expected_log: tuple[bytes, str] | None = None

    def follow_change(self, change: Change) -> None:
        if not change.name:
            # The kernel has dropped changes.
            flag_databases(self._root)
            return
        with open_handle(change.directory, self._root) as directory:
            if change.mask & FAN_ONDIR:
                # It may have inherited the flag.
                with open_entry(Path(name_descriptor(directory)), change.name, stat.S_IFDIR) as below:
                    _clear_unneeded_flag(below)
            elif change.name.endswith(JOURNAL):
                _set_flag(directory, True)
                self._expected_log = (change.directory, change.name.removesuffix(JOURNAL) + LOG)
            elif (change.directory, change.name) == self._expected_log:
                # That journal was only for the change to WAL.
                self._expected_log = None
                _clear_unneeded_flag(directory)
            elif _has_pages(os.lstat(change.name, dir_fd=directory)):
                _flag_database(directory, change.name)


def _has_pages(facts: os.stat_result) -> bool:
    """Few other files have such a size, so few are read."""
    return stat.S_ISREG(facts.st_mode) and facts.st_size > 0 and facts.st_size % SMALLEST_PAGE == 0


def _flag_database(directory: int, name: str) -> None:
    if has_rollback_journal(Path(name_descriptor(directory)), name):
        _set_flag(directory, True)


def _clear_unneeded_flag(directory: int) -> None:
    if not _read_flags(directory) & FS_DIRSYNC_FL:
        return
    path = Path(name_descriptor(directory))
    for name, facts in list_entries(directory).items():
        if name.endswith(JOURNAL) or (_has_pages(facts) and has_rollback_journal(path, name)):
            return
    _set_flag(directory, False)


def _read_flags(directory: int) -> int:
    flags = array("I", [0])
    fcntl.ioctl(directory, FS_IOC_GETFLAGS, flags)
    return flags[0]


def _set_flag(directory: int, is_wanted: bool) -> None:
    flags = _read_flags(directory)
    if bool(flags & FS_DIRSYNC_FL) != is_wanted:
        fcntl.ioctl(directory, FS_IOC_SETFLAGS, array("I", [flags ^ FS_DIRSYNC_FL]))
