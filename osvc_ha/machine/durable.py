"""Names that outlive a power cut. A file's own fsync saves its content; its name is saved with its directory."""

from __future__ import annotations

import errno
import os
from pathlib import Path

# Some file systems cannot sync a directory, and some directories above ours may only be passed.
CANNOT = (errno.EINVAL, errno.EACCES, errno.EROFS)


def sync_folder(folder: Path) -> None:
    """Save the names in a directory. OSError when the disk fails."""
    try:
        handle = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
        try:
            os.fsync(handle)
        finally:
            os.close(handle)
    except OSError as error:
        if error.errno not in CANNOT:
            raise


def make_folders(folder: Path, mode: int) -> None:
    """Make a directory and those above it, where they are missing, and save their names."""
    missing = [path for path in (folder, *folder.parents) if not path.exists()]
    folder.mkdir(mode, parents=True, exist_ok=True)
    for new_folder in missing:
        sync_folder(new_folder.parent)


def rename(path: Path, to: Path) -> None:
    """Rename a file or a directory, and save that."""
    os.replace(path, to)
    for folder in {to.parent, path.parent}:
        sync_folder(folder)
