"""Keeps a little room aside, so that the agent can still stop a service on a full disk.

It is given back in small parts, because whatever has filled the disk takes each part too. As many files, it also keeps inodes.
"""

from __future__ import annotations

import errno
import os
from contextlib import suppress
from pathlib import Path

from osvc_ha.cluster.sickness import MB, judge_disk
from osvc_ha.node.sickness.disks import measure_disk

DIRECTORY = Path("/var/lib/osvc_ha/reserve")
FILES = 256
FILE_BYTES = MB // 4
# What the agent's status files and a folder's record need.
NEEDED_BYTES = MB // 16


def fill_reserve(directory: Path) -> None:
    """Make the missing files, unless the disk would then be nearly full."""
    with suppress(OSError):
        directory.mkdir(0o700, parents=True, exist_ok=True)
        missing = set(map(str, range(FILES))).difference(os.listdir(directory))
        if not missing:
            return
        disk = measure_disk(directory)
        after = disk._replace(free=disk.free - len(missing) * FILE_BYTES, free_inodes=max(0, disk.free_inodes - len(missing)))
        for name in () if judge_disk(after, strictly=True) else missing:
            _allocate_file(directory / name, FILE_BYTES)


def spend_reserve(directory: Path) -> None:
    """Give files back until root can write. No figure of the disk tells that, because ext4 keeps blocks even from root."""
    with suppress(OSError):
        files = os.listdir(directory)
        while files and not _has_room(directory):
            (directory / files.pop()).unlink()


def _has_room(directory: Path) -> bool:
    probe = directory / "probe"
    try:
        _allocate_file(probe, NEEDED_BYTES)
    except OSError as error:
        return error.errno != errno.ENOSPC
    finally:
        probe.unlink(missing_ok=True)
    return True


def _allocate_file(file: Path, size: int) -> None:
    with file.open("wb") as sink:
        os.posix_fallocate(sink.fileno(), 0, size)
