"""Finds the entries of a folder that have changed.

inotify names most of them, so an idle folder costs nothing. It names neither a file's other hard links nor what is inside a directory that
has moved. A scan finds those by each entry's stamp: its inode and the time of its last change, which no application can set.
"""

from __future__ import annotations

import math
import os
import stat
import time
from array import array
from contextlib import suppress
from pathlib import Path

from inotify_simple import INotify, flags

from osvc_ha.machine.lazy_log import LazyLog
from osvc_ha.machine.untrusted import list_entries, name_descriptor, open_entry, stat_entry

from .names import is_too_long

LOG = LazyLog("osvc_ha.folder")
MOVED = flags.MOVED_FROM | flags.MOVED_TO
# CLOSE_WRITE also comes when a file is unmapped, so nothing is missed after the application has ended.
EVENTS = flags.CREATE | flags.DELETE | flags.MODIFY | flags.ATTRIB | flags.CLOSE_WRITE | MOVED | flags.ONLYDIR | flags.EXCL_UNLINK


class Changes:
    """Watches one folder for one standby. unsent: what was taken, and has not arrived yet. compared: when all files were compared."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._warned = False
        self._kernel: INotify | None = None
        self._prefixes: dict[int, str] = {}
        # By directory, at eight bytes an entry.
        self._stamps: dict[str, array[int]] = {}
        # Only of files with several hard links.
        self._inodes: dict[str, int] = {}
        self._links: dict[int, set[str]] = {}
        self._scanned = False
        self._scan_due = False
        self._comparison_due = True
        self.unsent: set[str] = set()
        self.compared = 0.0

    def request_scan(self) -> None:
        """Have each stamp checked the next time."""
        self._scan_due = True

    def request_comparison(self) -> None:
        """Have everything compared with the standby the next time."""
        self._comparison_due = True

    def take(self, since: float = math.inf) -> tuple[set[str], bool]:
        """Return the entries that have changed since the last call, and whether both copies have to be compared too.

        since: the first call returns the entries that have changed after this time.
        """
        names = self._read_events()
        self.unsent |= names
        names |= self._find_other_links(names)
        if compare := self._comparison_due or not self._kernel:
            self._start_watching()
            self.compared = time.monotonic()
        if compare or self._scan_due:
            self._inodes = {}
            self._links = {}
            self._stamps = self._scan("", names, None if self._scanned else since)
        self._scanned = True
        self._scan_due = False
        self._comparison_due = False
        self.unsent |= names
        return names, compare

    def close(self) -> None:
        """Stop watching."""
        if self._kernel:
            self._kernel.close()
        self._kernel = None
        self._prefixes = {}

    def _read_events(self) -> set[str]:
        names = set[str]()
        moved = set[str]()
        for event in self._kernel.read(timeout=0) if self._kernel else ():
            if event.mask & flags.Q_OVERFLOW:
                self.request_comparison()
            elif event.mask & flags.IGNORED:
                self._prefixes.pop(event.wd, None)
            elif event.name and event.wd in self._prefixes:
                names.add(name := self._prefixes[event.wd] + event.name)
                if event.mask & flags.ISDIR and event.mask & MOVED:
                    moved.add(f"{name}/")
                elif event.mask & flags.ISDIR and event.mask & flags.CREATE and not is_too_long(name):
                    self._stamps.update(self._scan(f"{name}/", names, -math.inf))
        if tops := tuple(moved):
            # A directory that is back in its place may have been read while it was away.
            self._stamps = {prefix: stamps for prefix, stamps in self._stamps.items() if not prefix.startswith(tops)}
            self.request_comparison()
        return names

    def _find_other_links(self, names: set[str]) -> set[str]:
        """Note the stamps of changed entries, and return the other names that these have, or had before their removal."""
        inodes = {self._inodes[name] for name in names if name in self._inodes}
        for name in names:
            if facts := stat_entry(self._root, name):
                parent, slash, last = name.rpartition("/")
                self._stamps.setdefault(parent + slash, array("q")).append(_make_stamp(last, facts))
                if self._note_link(name, facts):
                    inodes.add(facts.st_ino)
        return {other for inode in inodes for other in self._links[inode]}

    def _note_link(self, name: str, facts: os.stat_result) -> bool:
        """Return whether an entry has other names. Only a scan finds those of a new one."""
        if facts.st_nlink < 2 or stat.S_ISDIR(facts.st_mode):
            return False
        if facts.st_ino not in self._links:
            self.request_scan()
        self._inodes[name] = facts.st_ino
        self._links.setdefault(facts.st_ino, set()).add(name)
        return True

    def _scan(self, top: str, changed: set[str], since: float | None) -> dict[str, array[int]]:
        """Watch a tree, add its changed entries to ``changed``, and return its stamps. since: this time decides in place of the stamps."""
        left = [top]
        found = {}
        while left:
            prefix = left.pop()
            known = set(self._stamps.get(prefix, ()))
            stamps = array("q")
            for last, facts in self._watch_and_list(prefix).items():
                name = prefix + last
                stamp = _make_stamp(last, facts)
                stamps.append(stamp)
                self._note_link(name, facts)
                if (too_long := is_too_long(name)) or (stamp not in known if since is None else facts.st_ctime > since):
                    changed.add(name)
                if stat.S_ISDIR(facts.st_mode) and not too_long:
                    left.append(f"{name}/")
            found[prefix] = stamps
        return found

    def _watch_and_list(self, prefix: str) -> dict[str, os.stat_result]:
        with suppress(FileNotFoundError), open_entry(self._root, prefix, stat.S_IFDIR) as directory:
            try:
                if self._kernel:
                    self._prefixes[self._kernel.add_watch(name_descriptor(directory), EVENTS)] = prefix
            except OSError as error:
                self._give_up_watching(error)
            return list_entries(directory)
        return {}

    def _start_watching(self) -> None:
        try:
            self._kernel = self._kernel or INotify()
        except OSError as error:
            self._give_up_watching(error)

    def _give_up_watching(self, error: OSError) -> None:
        self.close()
        if not self._warned:
            LOG.warning("inotify: %s, so each copy compares all files; raise the limits in /proc/sys/fs/inotify", error)
        self._warned = True


def _make_stamp(name: str, facts: os.stat_result) -> int:
    """Return a number that changes with an entry. A directory's does not change with its content."""
    return hash((name, facts.st_ino) if stat.S_ISDIR(facts.st_mode) else (name, facts.st_ino, facts.st_ctime_ns, facts.st_size))
