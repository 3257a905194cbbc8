"""The ioctls of btrfs, as linux/btrfs.h defines them. Starting `btrfs` for each would lengthen the pause, and cost an idle folder CPU.

They go through ctypes, because fcntl.ioctl holds up all threads during a call with a large argument. Each raises OSError.
"""

from __future__ import annotations

import ctypes
import errno
import os
import struct
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from osvc_ha.machine.libc import LIBC
from osvc_ha.machine.untrusted import open_directory

# The direction bits of a request differ between CPUs.
NONE, READ, WRITE = (1 << 29, 2 << 29, 4 << 29) if os.uname().machine.startswith(("ppc", "mips", "sparc")) else (0, 2 << 30, 1 << 30)
BOTH = READ | WRITE
READ_ONLY = 2
DEVICE = 1


class Request(NamedTuple):
    """Describes one ioctl. layout: of its argument, for ``struct``."""

    number: int
    direction: int
    layout: str = ""


RESIZE = Request(3, WRITE, "8x4088s")
SYNC = Request(8, NONE)
SUBVOL_CREATE = Request(14, WRITE, "8x4088s")
SNAP_DESTROY = Request(15, WRITE, "8x4088s")
SNAP_CREATE_V2 = Request(23, WRITE, "q8xQ32x4040s")
SUBVOL_SETFLAGS = Request(26, WRITE, "Q")
SCRUB = Request(27, BOTH, "QQQQ40xQQ936x")
SCRUB_CANCEL = Request(28, NONE)
DEV_INFO = Request(30, BOTH, "Q16xQQ3032x1024s")
SET_RECEIVED_SUBVOL = Request(37, BOTH, "16sQ176x")
GET_DEV_STATS = Request(52, BOTH, "QQ32xQQ968x")
GET_SUBVOL_INFO = Request(60, READ, "288xQ16s16x16sQ152x")
GET_SUBVOL_ROOTREF = Request(61, BOTH, "8x4080sB7x")
INO_LOOKUP_USER = Request(62, BOTH, "QQ256s3824s")


class Subvolume(NamedTuple):
    """Describes a subvolume. changed: the transaction of its last change, which a snapshot inherits."""

    read_only: bool
    uuid: bytes
    received: bool
    changed: int


class Device(NamedTuple):
    """Describes the only device, in bytes. allocated: to chunks of data and metadata."""

    path: str
    size: int
    allocated: int


def _call(path: Path, request: Request, *values: object, tolerated: int = 0) -> tuple[Any, ...]:
    """Return the argument's fields after the call. Those that are not given begin as zeros."""
    layout = struct.Struct(f"={request.layout}")
    argument = ctypes.create_string_buffer(layout.pack(*values, *layout.unpack(bytes(layout.size))[len(values) :]))
    code = ctypes.c_ulong(request.direction | layout.size << 16 | 0x94 << 8 | request.number)
    with open_directory(path) as descriptor:
        if LIBC.ioctl(descriptor, code, argument) < 0 and (number := ctypes.get_errno()) != tolerated:
            raise OSError(number, os.strerror(number), str(path))
    return layout.unpack_from(argument)


def _decode_text(field: bytes) -> str:
    return os.fsdecode(field.partition(b"\0")[0])


def sync_all(root: Path) -> None:
    """Write all changes to the disk. Without any, nothing is written."""
    _call(root, SYNC)


def read_subvolume(path: Path) -> Subvolume:
    """Describe a subvolume as of the last sync."""
    flags, uuid, received, changed = _call(path, GET_SUBVOL_INFO)
    return Subvolume(bool(flags & 1), uuid, any(received), changed)


def create_subvolume(path: Path) -> None:
    """Create an empty one."""
    _call(path.parent, SUBVOL_CREATE, os.fsencode(path.name))


def take_snapshot(source: Path, target: Path, writable: bool = False) -> None:
    """Take a snapshot. It is on the disk when this returns."""
    with open_directory(source) as descriptor:
        _call(target.parent, SNAP_CREATE_V2, descriptor, 0 if writable else READ_ONLY, os.fsencode(target.name))


def mark_received(path: Path, original: Subvolume) -> None:
    """Make a writable snapshot read-only, and let it pass for one that was received from its original."""
    _call(path, SET_RECEIVED_SUBVOL, original.uuid, original.changed)
    _call(path, SUBVOL_SETFLAGS, READ_ONLY)


def make_writable(path: Path) -> None:
    """A read-only subvolume can neither be moved nor lose one that is in it."""
    _call(path, SUBVOL_SETFLAGS, 0)


def list_nested(path: Path) -> list[str]:
    """Return the names of up to 255 subvolumes in a subvolume."""
    references, count = _call(path, GET_SUBVOL_ROOTREF, tolerated=errno.EOVERFLOW)
    names = []
    for tree, directory in struct.iter_unpack("=QQ", references[: 16 * count]):
        with suppress(FileNotFoundError):
            *_, name, parent = _call(path, INO_LOOKUP_USER, directory, tree)
            names.append(_decode_text(parent) + _decode_text(name))
    return names


def delete_subvolume(path: Path) -> None:
    """Delete a subvolume that nobody writes to, with those in it."""
    while nested := list_nested(path):
        make_writable(path)
        for name in nested:
            delete_subvolume(path / name)
    _call(path.parent, SNAP_DESTROY, os.fsencode(path.name))


def read_device(root: Path) -> Device:
    """Describe the device."""
    _, allocated, size, path = _call(root, DEV_INFO, DEVICE)
    return Device(_decode_text(path), size, allocated)


def resize_device(root: Path, size: int) -> None:
    """Let the file system use so many bytes of its device."""
    _call(root, RESIZE, b"%d" % size)


def count_damage(root: Path) -> int:
    """Return how often a block has been read with a wrong checksum or generation."""
    return int(sum(_call(root, GET_DEV_STATS, DEVICE, 5)[2:]))


def scrub_device(root: Path) -> int:
    """Read all blocks, unless ``cancel_scrub`` is called, and return how many are damaged."""
    return int(sum(_call(root, SCRUB, DEVICE, 0, 2**64 - 1, 1, tolerated=errno.ECANCELED)[4:]))


def cancel_scrub(root: Path) -> None:
    """End a scrub, if one runs."""
    _call(root, SCRUB_CANCEL, tolerated=errno.ENOTCONN)


def reserve_bytes(file: Path, size: int) -> None:
    """Have the disk reserve the start of a file, if it can. Where it cannot, posix_fallocate would write zeros among btrfs' own writes."""
    with file.open("r+b") as opened:
        allocate = getattr(LIBC, "fallocate64", None) or LIBC.fallocate
        if allocate(opened.fileno(), 0, ctypes.c_int64(0), ctypes.c_int64(size)) and (number := ctypes.get_errno()) != errno.EOPNOTSUPP:
            raise OSError(number, os.strerror(number), str(file))
