"""Renames the entries that have arrived into a copy. Each step may be repeated, and none follows a symbolic link."""

from __future__ import annotations

import os
import secrets
import stat
from collections.abc import Iterable
from pathlib import Path

from osvc_ha.machine.untrusted import copy_attributes, list_entries, open_entry, open_parent, read_type


class Merge:
    """Changes the tree at ``root``. What it replaces goes to ``aside``, or else to ``trash``, which the caller removes."""

    def __init__(self, root: Path, trash: Path, aside: Path | None) -> None:
        self._root = root
        self._trash = trash
        self._aside = aside

    def take_entries(self, staged: Path) -> None:
        """Move everything from another tree into this one."""
        left = [""]
        while left:
            prefix = left.pop()
            with open_entry(staged, prefix, stat.S_IFDIR) as source, open_entry(self._root, prefix, stat.S_IFDIR) as target:
                # Of the folder itself, only the owner and the mode come with each copy.
                copy_attributes(source, target, keep_others=not prefix)
                for last, facts in list_entries(source).items():
                    if stat.S_ISDIR(facts.st_mode) and read_type(self._root, prefix + last) == stat.S_IFDIR:
                        left.append(f"{prefix}{last}/")
                    else:
                        self._discard_entry(prefix + last)
                        os.rename(last, last, src_dir_fd=source, dst_dir_fd=target)

    def discard_entries(self, names: Iterable[str]) -> None:
        """Remove those of these entries that exist."""
        for name in sorted(names):
            self._discard_entry(name)

    def _discard_entry(self, name: str) -> None:
        if not (kind := read_type(self._root, name)):
            return
        with open_parent(self._root, name) as (directory, last):
            if self._aside:
                _set_aside(directory, name, self._aside)
            elif kind == stat.S_IFDIR:
                os.rename(last, self._trash / f"removed.{secrets.token_hex(8)}", src_dir_fd=directory)
            else:
                os.unlink(last, dir_fd=directory)


def _set_aside(directory: int, name: str, aside: Path) -> None:
    """Move an entry of an open directory to the same name below ``aside``."""
    aside.parent.mkdir(0o700, exist_ok=True)
    with open_parent(aside.parent, f"{aside.name}/{name}", make=True) as (target, last):
        # A directory's name is taken when some of its files were set aside before it.
        free = f"{last[:50]}.{secrets.token_hex(4)}" if read_type(aside, name) else last
        os.rename(last, free, src_dir_fd=directory, dst_dir_fd=target)
