"""Learns from the kernel which entries of a folder have changed, so that an idle folder costs nothing."""

from __future__ import annotations

import os
import time
from contextlib import suppress
from pathlib import Path
from typing import Dict, Optional, Set

from inotify_simple import INotify, flags

from osvc_ha.machine.lazy_log import LazyLog

LOG = LazyLog("osvc_ha.folder")
MOVED = flags.MOVED_FROM | flags.MOVED_TO
# CLOSE_WRITE also comes when a file is unmapped, so nothing is missed after the application has ended.
EVENTS = flags.CREATE | flags.DELETE | flags.MODIFY | flags.ATTRIB | flags.CLOSE_WRITE | MOVED | flags.ONLYDIR | flags.EXCL_UNLINK


class Changes:
    """Watches one folder for one standby."""

    def __init__(self, root: Path) -> None:
        self._root, self._warned = root, False
        self._kernel: Optional[INotify] = None
        self._prefixes: Dict[int, str] = {}
        self.compared = 0.0

    def forget(self) -> None:
        """Have everything compared the next time."""
        if self._kernel:
            self._kernel.close()
        self._kernel, self._prefixes = None, {}

    def take(self) -> Optional[Set[str]]:
        """Return the entries that have changed since the last call; None if any may have."""
        try:
            if self._kernel and (names := self._read(self._kernel)) is not None:
                return names
            self.forget()
            self._kernel, self.compared = INotify(), time.monotonic()
            self._watch(self._kernel, "", None)
        except OSError as error:
            self.forget()
            if not self._warned:
                LOG.warning("inotify: %s, so each copy compares all files; raise the limits in /proc/sys/fs/inotify", error)
            self._warned = True
        return None

    def _read(self, kernel: INotify) -> Optional[Set[str]]:
        names: Set[str] = set()
        for event in kernel.read(timeout=0):
            # Nothing names what is inside a directory that was moved.
            if event.mask & flags.Q_OVERFLOW or (event.mask & flags.ISDIR and event.mask & MOVED):
                return None
            if event.mask & flags.IGNORED:
                self._prefixes.pop(event.wd, None)
            elif event.name:
                names.add(name := self._prefixes[event.wd] + event.name)
                if event.mask & flags.ISDIR and event.mask & flags.CREATE:
                    self._watch(kernel, f"{name}/", names)
        return names

    def _watch(self, kernel: INotify, top: str, names: Optional[Set[str]]) -> None:
        left = [top]
        while left:
            prefix = left.pop()
            with suppress(FileNotFoundError, NotADirectoryError):
                self._prefixes[kernel.add_watch(self._root / prefix, EVENTS | flags.DONT_FOLLOW)] = prefix
                entries = list(os.scandir(self._root / prefix))
                left += [f"{prefix}{entry.name}/" for entry in entries if entry.is_dir(follow_symlinks=False)]
                if names is not None:
                    names.update(prefix + entry.name for entry in entries)
