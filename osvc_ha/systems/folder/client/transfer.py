"""Makes another node's copy equal to this node's, as one change there.

An application writes a file before the row that names it, and deletes the row before the file. So a copy has each file that was there when
its databases were read: a file that is written until then is sent, and one that is deleted after that stays until the next copy.
"""

from __future__ import annotations

import math
import secrets
import shutil
import stat
import time
from contextlib import closing, suppress
from pathlib import Path

from osvc_ha.machine.untrusted import read_type, stat_entry
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.folder.state import FINAL, Copy, Record, Term

from .changes import Changes
from .databases import TICK, find_database, list_files, take_snapshot
from .disk import Disk
from .link import LONGEST, Link
from .names import TOO_LONG, is_too_long, list_parents
from .outgoing import Outgoing

# Files that change during a pass are sent again. A pass without such a change is one moment of the folder.
PASSES = 3
COPIED = (stat.S_IFREG, stat.S_IFDIR, stat.S_IFLNK)
# So many bytes of new files are copied together with the databases, before the application can delete them again.
HELD_BYTES = 64 * 2**20
# rsync reads the holes of a file too.
LARGEST_SPARSE = 2**38


def send_copy(link: Link, term: Term, copy: Copy, age: float = 0.0) -> None:
    """Send a folder once."""
    with closing(Changes(link.config.data)) as changes:
        transfer = Transfer(link, term, changes)
        transfer.stage(copy)
        transfer.commit(copy, age)


class Transfer:
    """Sends one copy. before: the other node's record. left_out: each entry that cannot be sent -> why."""

    def __init__(self, link: Link, term: Term, changes: Changes) -> None:
        self._link = link
        self._term = term
        self._changes = changes
        self._data = link.config.data
        self._staged = Disk(link.config, link.host).incoming / secrets.token_hex(8)
        self._sent: set[str] = set()
        self._removed: set[str] = set()
        # The databases that wait for their snapshot, and the files of those that have had it.
        self._databases: set[str] = set()
        self._database_files: set[str] = set()
        # For the next transfer.
        self._again: set[str] = set()
        self.left_out: dict[str, str] = {}
        self._began = time.time()
        self._room = HELD_BYTES
        self.before = link.ask("begin", term=term)

    def stage(self, own: Copy) -> None:
        """Put all changes beside the other node's copy. own: this node's copy."""
        # A file that has changed while no sender ran may have its old size and date. A diverged node would set equal files aside.
        since = self._began - self.before.age - TICK if own.contains(self.before.copy) else math.inf
        _, compare = self._changes.take(since)
        if not compare and not self._changes.unsent:
            return
        self._link.ask("prepare", LONGEST, term=self._term, name=self._staged.name)
        names = self._select_plain(self._changes.unsent, compare)
        for _ in range(PASSES):
            self._send(self._data, self._remove_missing(names))
            names = self._select_plain(*self._changes.take())
            if self._databases or not names:
                break
        if self._databases:
            self._send_with_databases(names)
        else:
            self._again |= names

    def _select_plain(self, names: set[str], compare: bool) -> set[str]:
        """Return the changed entries that are sent as they are. Note the databases among them, and what cannot be sent."""
        if compare:
            gone = {name for name in self._sent if read_type(self._data, name) not in COPIED}
            names = names | gone | (self._link.differences() - self._sent - self._removed)
        plain = set()
        disk_size = shutil.disk_usage(self._data).total or math.inf
        for name in names:
            if is_too_long(name):
                if not is_too_long(name.rpartition("/")[0]) and read_type(self._data, name):
                    self.left_out[name] = TOO_LONG
            elif (facts := stat_entry(self._data, name)) and facts.st_size > max(disk_size, LARGEST_SPARSE):
                self.left_out[name] = (
                    f"it is a sparse file of {facts.st_size >> 30} GB, which takes hours to read; replicate it as a mirror"
                )
            elif name in self._database_files:
                self._again.add(name)
            elif database := find_database(self._data, name):
                self._databases.add(database)
            else:
                plain.add(name)
        return plain

    def _remove_missing(self, names: set[str]) -> set[str]:
        """Note the missing ones of these entries as removed, and return the others."""
        missing = {name for name in names if read_type(self._data, name) not in COPIED}
        (self._again if self._database_files else self._removed).update(missing)
        return names - missing

    def _send_with_databases(self, names: set[str]) -> None:
        """Take the snapshots, and send them with the entries that have changed until then."""
        with Outgoing(self._data, Path(self._link.config.directory, f"outgoing.{self._link.node}"), self._link.host) as outgoing:
            rest = self._hold_files(names, outgoing)
            journals: set[str] = set()
            for _ in range(PASSES):
                while self._databases:
                    journals |= self._hold_database(self._databases.pop(), outgoing)
                rest |= self._hold_files(self._select_plain(*self._changes.take()), outgoing)
                if not self._databases:
                    break
            self._again |= self._databases
            self._removed |= journals
            self._send(outgoing.root, outgoing.names)
        self._send(self._data, self._remove_missing(rest - self._database_files))

    def _hold_files(self, names: set[str], outgoing: Outgoing) -> set[str]:
        """Copy the small files among these entries, and return the other entries that exist."""
        rest = self._remove_missing(names)
        for size, name in sorted((facts.st_size, name) for name in rest if (facts := stat_entry(self._data, name))):
            if size <= self._room:
                with suppress(OSError):
                    outgoing.copy_file(name)
                    rest.remove(name)
                    self._room -= size
        return rest

    def _hold_database(self, database: str, outgoing: Outgoing) -> set[str]:
        """Take a snapshot, and return the journals that the other node has to remove."""
        files = list_files(self._data, database)
        self._database_files |= files
        try:
            if not take_snapshot(database, files, outgoing):
                self._again |= files
        except (ApplyError, OSError) as error:
            outgoing.drop_files(files)
            if not isinstance(error, FileNotFoundError):
                self.left_out[database] = getattr(error, "strerror", "") or str(error)
            # The other node keeps its older rows, so it keeps their files too.
            self._again |= files | self._removed
            self._removed = set()
            return set()
        return files - outgoing.names

    def _send(self, root: Path, names: set[str]) -> None:
        failed = self._link.send(root, names, self._staged)
        self.left_out = {**{name: why for name, why in self.left_out.items() if name not in names}, **failed}
        # rsync also sends the directories above each entry.
        names = names.union(*map(list_parents, names))
        self._sent |= names
        self._removed -= names

    @property
    def is_empty(self) -> bool:
        """Nothing has differed."""
        return not self._sent and not self._removed

    def commit(self, copy: Copy, age: float = 0.0) -> Record:
        """Have the other node take the changes. age: that of the copy when this transfer began."""
        if self.left_out and copy.serial == FINAL and copy != self.before.copy:
            # This node then still has the newest copy, and sets aside what a later writer replaces.
            copy = copy._replace(serial=FINAL - 1)
        top = self._data.stat()
        changes = None if self.is_empty else {"name": self._staged.name, "removed": sorted(self._removed)}
        record = self._link.ask(
            "commit", LONGEST, term=self._term, copy=copy, age=age, top=(top.st_uid, top.st_gid, top.st_mode), changes=changes
        )
        self._changes.unsent = self._again | self.left_out.keys()
        return record
