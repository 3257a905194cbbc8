"""Holds copies of files until they are sent, in a directory that only root may enter."""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.untrusted import copy_attributes, open_entry, open_parent

from .names import list_parents


class Outgoing:
    """Mirrors some files of ``data`` below ``root``. names: those files. draft: where each one is written first."""

    def __init__(self, data: Path, home: Path, host: Host) -> None:
        self.data = data
        self._home = home
        self.host = host
        self.root = home / "files"
        self.draft = home / "draft"
        self.names: set[str] = set()

    def __enter__(self) -> Outgoing:
        self.host.remove_tree(self._home)
        for directory in (self._home, self.root):
            directory.mkdir(0o700)
        return self

    def __exit__(self, *_: object) -> None:
        self.host.remove_tree(self._home)

    def copy_file(self, name: str) -> None:
        """Copy a regular file. After an OSError an earlier copy stays."""
        with self.add_file(name) as (original, copy):
            _copy_content(original, copy)
            copy_attributes(original, copy)

    @contextmanager
    def add_file(self, name: str) -> Iterator[tuple[int, int]]:
        """Yield the descriptors of a regular file and of the empty draft. The draft then becomes the file's copy."""
        try:
            with open_entry(self.data, name) as original, self.draft.open("xb") as copy:
                for parent in list_parents(name):
                    with open_entry(self.data, parent, stat.S_IFDIR) as theirs, open_entry(self.root, parent, stat.S_IFDIR, True) as ours:
                        copy_attributes(theirs, ours)
                yield original, copy.fileno()
            with open_parent(self.root, name) as (directory, last):
                os.rename(self.draft, last, dst_dir_fd=directory)
            self.names.add(name)
        finally:
            self.draft.unlink(missing_ok=True)

    def drop_files(self, names: set[str]) -> None:
        """Remove the copies of these files."""
        for name in names & self.names:
            with open_parent(self.root, name) as (directory, last):
                os.unlink(last, dir_fd=directory)
        self.names -= names


def _copy_content(original: int, copy: int) -> None:
    """Copy a file up to its present size, and keep its holes. So neither a growing nor a sparse file fills the disk."""
    size = os.fstat(original).st_size
    position = 0
    os.ftruncate(copy, size)
    try:
        while (position := os.lseek(original, position, os.SEEK_DATA)) < size:
            end = min(size, os.lseek(original, position, os.SEEK_HOLE))
            os.lseek(copy, position, os.SEEK_SET)
            position += os.sendfile(copy, original, position, end - position)
    except OSError as error:
        # There is no more data.
        if error.errno != errno.ENXIO:
            raise
