"""A volume's data as a sparse image, read past the page cache, because DRBD writes below it."""

from __future__ import annotations

import contextlib
import mmap
import os
from collections.abc import Callable
from pathlib import Path
from typing import Tuple

from osvc_ha.machine import durable
from osvc_ha.planner.errors import ApplyError

CHUNK = 1 << 20
Tell = Callable[[int, int], None]


def save(device: str, kib: int, target: Path, tell: Tell) -> int:
    """Copy the first ``kib`` of the device to a new file; returns how many bytes are not zero. When it fails: ApplyError, and no file.

    tell: called with the bytes read, and of how many. The data is first on the device, DRBD's internal metadata after it.
    """
    part = target.with_name(f".{target.name}.part")
    try:
        durable.make_folders(target.parent, 0o700)
        if target.exists():
            raise ApplyError(f"{target} already exists; choose another directory")
        source = _opened(device)
        try:
            with open(part, "wb") as sink:
                os.fchmod(sink.fileno(), 0o600)
                kept = _copy(source, sink.fileno(), kib * 1024, tell)
                os.ftruncate(sink.fileno(), kib * 1024)
                os.fsync(sink.fileno())
        finally:
            os.close(source)
        durable.rename(part, target)
        return kept
    except OSError as error:
        raise ApplyError(f"cannot save {device} to {target}: {error.strerror}; nothing was discarded") from error
    finally:
        with contextlib.suppress(OSError):
            part.unlink()


def _opened(device: str) -> int:
    try:
        return os.open(device, os.O_RDONLY | os.O_DIRECT)
    except OSError as error:
        # EINVAL: tmpfs, in tests, has no direct I/O. Nothing writes below its page cache.
        if error.errno != 22:
            raise
        return os.open(device, os.O_RDONLY)


def _copy(source: int, sink: int, size: int, tell: Tell) -> int:
    kept, at = 0, 0
    # O_DIRECT needs memory that is aligned to a page, which mmap gives.
    with mmap.mmap(-1, CHUNK) as buffer:
        zeros = bytes(CHUNK)
        while at < size:
            got = os.preadv(source, [buffer], at)
            if got <= 0:
                raise OSError(5, f"the device ends after {at} of {size} bytes")
            count = min(got, size - at)
            if buffer[:count] != zeros[:count]:
                _write(sink, buffer[:count], at)
                kept += count
            at += count
            tell(at, size)
    return kept


def _write(sink: int, chunk: bytes, at: int) -> None:
    done = 0
    while done < len(chunk):
        done += os.pwrite(sink, chunk[done:], at + done)


def names(directory: Path, res: str, node: str, stamp: str, number: int) -> Tuple[Path, Path]:
    """The files for a volume: its image, and a description beside it."""
    image = directory / f"{res}-{number}-{node}-{stamp}.img"
    return image, image.with_suffix(".json")
