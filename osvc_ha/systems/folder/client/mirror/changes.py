"""Learns of the changes in a mounted mirror by fanotify. Unlike with inotify, one mark covers a whole file system, in every container."""

from __future__ import annotations

import ctypes
import os
import select
import struct
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from osvc_ha.machine.libc import LIBC, check_result
from osvc_ha.machine.untrusted import open_directory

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
IDLE_MILLISECONDS = 1000


class Change(NamedTuple):
    """Says what has happened to a file or a directory. directory: the kernel's handle of the one that has it."""

    mask: int
    directory: bytes = b""
    name: str = ""


class Watch:
    """Reads the changes that the kernel has queued."""

    def __init__(self, events: int) -> None:
        self._events = events
        self._poll = select.poll()
        self._poll.register(events, select.POLLIN)

    def await_changes(self) -> list[Change]:
        """Return all changes, or none after a second. One without a name says that the kernel has dropped some."""
        if not self._poll.poll(IDLE_MILLISECONDS):
            return []
        return list(_parse_changes(os.read(self._events, READ_BYTES)))

    def drop_changes(self) -> None:
        """Forget the changes so far."""
        with suppress(BlockingIOError):
            os.read(self._events, READ_BYTES)


@contextmanager
def watch_changes(root: Path, mask: int) -> Iterator[Watch]:
    """Queue these kinds of changes from now on. OSError if the kernel does not report changes."""
    events = check_result(LIBC.fanotify_init(FAN_CLOEXEC | FAN_NONBLOCK | FAN_REPORT_DFID_NAME, os.O_RDONLY))
    try:
        check_result(LIBC.fanotify_mark(events, FAN_MARK_ADD | FAN_MARK_FILESYSTEM, mask, AT_FDCWD, bytes(root)))
        yield Watch(events)
    finally:
        os.close(events)


def _parse_changes(data: bytes) -> Iterator[Change]:
    start = 0
    while start < len(data):
        length, mask = EVENT.unpack_from(data, start)
        record = data[start + HANDLE_OFFSET : start + length]
        if record:
            end = HANDLE.size + HANDLE.unpack_from(record)[0]
            yield Change(mask, record[:end], os.fsdecode(record[end:].partition(b"\0")[0]))
        else:
            yield Change(mask)
        start += length


@contextmanager
def open_handle(handle: bytes, root: Path) -> Iterator[int]:
    """Yield the descriptor of a directory below ``root``, wherever it has moved. OSError if it is gone. It keeps a stop from unmounting."""
    with open_directory(root) as top:
        directory = check_result(LIBC.open_by_handle_at(top, handle, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC))
    try:
        yield directory
    finally:
        os.close(directory)
