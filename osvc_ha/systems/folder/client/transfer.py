"""Makes another node's copy equal to this node's, as one change there."""

from __future__ import annotations

import secrets
import stat
from collections.abc import Callable
from pathlib import Path, PurePath
from typing import Optional, Set

from osvc_ha.systems.folder.state import Copy, Record, Term

from .databases import SUFFIXES, database_of, snapshot
from .disk import Disk, mode_of
from .link import LONGEST, Link

# Files that change during a pass are sent again. A pass without such a change is one moment of the folder.
PASSES = 3
COPIED = (stat.S_IFREG, stat.S_IFDIR, stat.S_IFLNK)


class Transfer:
    """Sends one copy. before: the other node's record. again: the entries that the next transfer has to send."""

    def __init__(self, link: Link, term: Term) -> None:
        self._link, self._term, self._data = link, term, link.config.data
        self._staged = Disk(link.config, link.host).incoming / secrets.token_hex(8)
        self._outgoing = Path(link.config.directory, f"outgoing.{link.node}")
        self._sent: Set[str] = set()
        self._removed: Set[str] = set()
        self._databases: Set[str] = set()
        self.again: Set[str] = set()
        self.before = link.ask("begin", term=term)

    def stage(self, names: Optional[Set[str]], more: Callable[[], Optional[Set[str]]] = set) -> None:
        """Send these entries, and then those that ``more`` names. None: all that differ."""
        if names != set():
            self._link.ask("prepare", LONGEST, term=self._term, name=self._staged.name)
        for number in range(PASSES):
            names = more() if number else names
            if not self._pass(self._link.differences() | self._sent | self._removed if names is None else names):
                return

    def _pass(self, names: Set[str]) -> bool:
        """A database goes first, and only once, so the copy has every file that a row of it names."""
        bases = {name: database_of(self._data, name) for name in names}
        plain, databases = {name for name, base in bases.items() if not base}, set(bases.values()) - {""}
        self.again |= databases & self._databases
        if databases := databases - self._databases:
            self._send_databases(databases)
        # The snapshots have come with directories of the wrong owner.
        self._send(self._data, plain | {str(parent) for name in databases for parent in PurePath(name).parents} - {"."})
        return bool(plain or databases)

    def _send_databases(self, names: Set[str]) -> None:
        self._databases |= names
        self._link.host.remove_tree(self._outgoing)
        try:
            self._outgoing.mkdir(0o700)
            self.again.update(name for name in names if not snapshot(self._data, name, self._outgoing))
            self._send(self._outgoing, {name + suffix for name in names for suffix in SUFFIXES})
        finally:
            self._link.host.remove_tree(self._outgoing)

    def _send(self, root: Path, names: Set[str]) -> None:
        present = {name for name in names if stat.S_IFMT(mode_of(root, name)) in COPIED}
        self._link.send(root, present, self._staged)
        self._sent |= present
        self._removed = (self._removed | names) - present

    @property
    def is_empty(self) -> bool:
        """Nothing has differed."""
        return not self._sent and not self._removed

    def commit(self, copy: Copy, age: float = 0.0) -> Record:
        """Have the other node take the changes. age: that of the copy when this transfer began."""
        top = self._data.stat()
        changes = None if self.is_empty else {"name": self._staged.name, "removed": sorted(self._removed)}
        return self._link.ask(
            "commit", LONGEST, term=self._term, copy=copy, age=age, top=(top.st_uid, top.st_gid, top.st_mode), changes=changes
        )
