"""Sends the files that a program has closed without a sync. Linux would keep them in this node's memory for half a minute."""

from __future__ import annotations

import ctypes
import os
import select
import threading
from contextlib import suppress
from pathlib import Path

LIBC = ctypes.CDLL(None, use_errno=True)
LIBC.fanotify_mark.argtypes = (ctypes.c_int, ctypes.c_uint, ctypes.c_uint64, ctypes.c_int, ctypes.c_char_p)
# From linux/fanotify.h. Unlike inotify, one mark covers a whole file system, in every container.
FAN_CLOEXEC = 0x1
FAN_NONBLOCK = 0x2
FAN_REPORT_FID = 0x200
FAN_MARK_ADD = 0x1
FAN_MARK_FILESYSTEM = 0x100
FAN_ATTRIB = 0x4
FAN_CLOSE_WRITE = 0x8
FAN_MOVED_TO = 0x80
FAN_CREATE = 0x100
FAN_DELETE = 0x200
FAN_ONDIR = 0x40000000
CHANGES = FAN_ATTRIB | FAN_CLOSE_WRITE | FAN_MOVED_TO | FAN_CREATE | FAN_DELETE | FAN_ONDIR
AT_FDCWD = -100
# What is closed within this time shares one flush.
GATHER_SECONDS = 0.05
IDLE_SECONDS = 1.0


def _check(result: int) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def flush_changes(root: Path, over: threading.Event) -> None:
    """Flush the file system at ``root`` after each change, until ``over`` is set. OSError if the kernel does not report changes."""
    events = _check(LIBC.fanotify_init(FAN_CLOEXEC | FAN_NONBLOCK | FAN_REPORT_FID, os.O_RDONLY))
    try:
        _check(LIBC.fanotify_mark(events, FAN_MARK_ADD | FAN_MARK_FILESYSTEM, CHANGES, AT_FDCWD, bytes(root)))
        changes = select.poll()
        changes.register(events, select.POLLIN)
        _flush(root)
        while not over.is_set():
            if changes.poll(1000 * IDLE_SECONDS) and not over.wait(GATHER_SECONDS):
                _discard_events(events)
                _flush(root)
    finally:
        os.close(events)


def _discard_events(events: int) -> None:
    with suppress(BlockingIOError):
        # One read takes all that the kernel queues.
        os.read(events, 2**21)


def _flush(root: Path) -> None:
    """The directory is open only meanwhile, because that keeps a stop from unmounting it."""
    with suppress(FileNotFoundError):
        directory = os.open(root, os.O_RDONLY | os.O_DIRECTORY)
        LIBC.syncfs(directory)
        os.close(directory)
