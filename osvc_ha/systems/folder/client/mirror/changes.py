"""Learns of the changes in a mounted mirror by fanotify. Unlike with inotify, one mark covers a whole file system, in every container."""

from __future__ import annotations

import ctypes
import os
import struct
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

LIBC = ctypes.CDLL(None, use_errno=True)
LIBC.fanotify_mark.argtypes = (ctypes.c_int, ctypes.c_uint, ctypes.c_uint64, ctypes.c_int, ctypes.c_char_p)
# From linux/fanotify.h.
FAN_CLOEXEC = 0x1
FAN_NONBLOCK = 0x2
FAN_REPORT_DFID_NAME = 0xC00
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
# An event's length and mask. It goes on with a directory's handle, which begins with its size, and with a name.
EVENT = struct.Struct("I4xQ")
HANDLE_OFFSET = 36
HANDLE = struct.Struct("I4x")
# That is more than the kernel queues of usual names.
READ_BYTES = 2**21


class Change(NamedTuple):
    """Says what has happened to a file or a directory. directory: the kernel's handle of the one that has it."""

    mask: int
    directory: bytes = b""
    name: bytes = b""


def _check(result: int) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


@contextmanager
def watch_changes(root: Path) -> Iterator[int]:
    """Yield a descriptor that is readable after a change. OSError if the kernel does not report changes."""
    events = _check(LIBC.fanotify_init(FAN_CLOEXEC | FAN_NONBLOCK | FAN_REPORT_DFID_NAME, os.O_RDONLY))
    try:
        _check(LIBC.fanotify_mark(events, FAN_MARK_ADD | FAN_MARK_FILESYSTEM, CHANGES, AT_FDCWD, bytes(root)))
        yield events
    finally:
        os.close(events)


def read_changes(events: int) -> Iterator[Change]:
    """Yield all changes that wait. One without a name says that the kernel has dropped some."""
    try:
        data = os.read(events, READ_BYTES)
    except BlockingIOError:
        return
    start = 0
    while start < len(data):
        length, mask = EVENT.unpack_from(data, start)
        record = data[start + HANDLE_OFFSET : start + length]
        if record:
            end = HANDLE.size + HANDLE.unpack_from(record)[0]
            yield Change(mask, record[:end], record[end:].partition(b"\0")[0])
        else:
            yield Change(mask)
        start += length


@contextmanager
def open_directory(path: Path | bytes, within: int | None = None) -> Iterator[int]:
    """Yield its descriptor. No link is followed. Close it soon, because it keeps a stop from unmounting."""
    directory = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=within)
    try:
        yield directory
    finally:
        os.close(directory)


@contextmanager
def open_handle(handle: bytes, root: Path) -> Iterator[int]:
    """Yield the descriptor of a directory below ``root``, wherever it has moved. OSError if it is gone."""
    with open_directory(root) as top:
        directory = _check(LIBC.open_by_handle_at(top, handle, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC))
    try:
        yield directory
    finally:
        os.close(directory)
