"""The file with a folder's btrfs. It is mounted when it is needed, grows by itself, and is checked for damage."""

from __future__ import annotations

import os
import re
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from osvc_ha.cluster.conventions import OPEN_FOLDER, SMALLEST_IMAGE, SNAPSHOT_DISK
from osvc_ha.host import Completed, Host
from osvc_ha.machine.lazy_log import LazyLog
from osvc_ha.planner.errors import ApplyError, HaError

from . import btrfs
from .room import LEAST_CHANGE, Room, plan_room

LOG = LazyLog("osvc_ha.folder")
SECONDS = 600.0
# Without -K, mkfs would give the reserved room back. A second copy of the metadata would be on the same disk; the standbys have others.
MKFS = ("mkfs.btrfs", "--quiet", "-K", "--metadata=single", "--data=single")
# Smaller tree nodes, nodatacow and a file of zeros each save less than a fifth of a synced write, so they are not used.
OPTIONS = "loop,noatime,nodev,nodiscard,flushoncommit"
UNREADABLE = re.compile("wrong fs type|read superblock|needs cleaning|Input/output error")
OTHER_WAYS = "or replicate the folder by copies or as a mirror: docs/folders.md"
UPKEEP_SECONDS = 0.25
SCRUB_SECONDS = 7 * 86400.0


class Image:
    """Handles the file of one folder. root: where it is mounted."""

    def __init__(self, home: Path, host: Host) -> None:
        self._home = home
        self._host = host
        self.root = home / SNAPSHOT_DISK
        self.file = self.root.with_suffix(".img")
        self._damaged = home / "damaged"
        self._scrubbed = home / "scrubbed"
        self._unreadable = ""

    @property
    def is_mounted(self) -> bool:
        """Is its file system at ``root``?"""
        return os.path.ismount(self.root)

    @property
    def is_read_only(self) -> bool:
        """After a failed write to its file, btrfs stays read-only until it is mounted anew."""
        return self.is_mounted and bool(os.statvfs(self.root).f_flag & os.ST_RDONLY)

    def _run(self, *argv: str) -> Completed:
        return self._host.run(argv, SECONDS, env={**self._host.environ, "LC_ALL": "C"})

    def create(self) -> None:
        """Make an empty file system, and mount it."""
        draft = self.file.with_suffix(".new")
        try:
            draft.unlink(missing_ok=True)
            draft.touch(0o600)
            os.truncate(draft, SMALLEST_IMAGE)
            btrfs.reserve_bytes(draft, SMALLEST_IMAGE)
            try:
                done = self._run(*MKFS, str(draft))
            except ApplyError as error:
                raise ApplyError(f"{MKFS[0]} cannot be run; install btrfs-progs, {OTHER_WAYS}") from error
            if done.code:
                raise ApplyError(f"{MKFS[0]} {draft}: {done.words}")
            self._host.remove(self._damaged)
            self._scrubbed.touch()
            self._host.move(draft, self.file)
        finally:
            draft.unlink(missing_ok=True)
        self.mount()
        if self._unreadable:
            raise ApplyError(self._unreadable)

    def mount(self) -> None:
        """Mount the file. If it has no readable btrfs, ``find_damage`` says so."""
        self.root.mkdir(0o700, exist_ok=True)
        # Unlike losetup, mount gives a file no second loop device.
        done = self._run("mount", "-t", "btrfs", "-o", OPTIONS, str(self.file), str(self.root))
        words = done.words.splitlines()[0].rpartition(f"{self.root}: ")[2].strip(" .") if done.code else ""
        self._unreadable = f"{self.file} cannot be mounted: {words}" if UNREADABLE.search(words) else ""
        if done.code and not self._unreadable:
            raise ApplyError(f"{self.file} cannot be mounted: {words}; use a kernel with btrfs and loop devices, {OTHER_WAYS}")
        if not done.code:
            # Otherwise each block is cached twice. Not every disk can do it.
            self._run("losetup", "--direct-io=on", btrfs.read_device(self.root).path)
            self.root.chmod(OPEN_FOLDER)
            self._fit_quietly()

    def unmount(self) -> None:
        """Unmount it. Another process may be measuring it for a moment."""
        with suppress(OSError):
            btrfs.cancel_scrub(self.root)
        if not self._host.wait(lambda: not self.is_mounted or not self._run("umount", str(self.root)).code, 5.0, 0.2):
            raise ApplyError(f"{self.root} cannot be unmounted; end the programs that use it")

    def measure_room(self) -> Room:
        """Measure the mounted file and its disk."""
        device = btrfs.read_device(self.root)
        inner = os.statvfs(self.root)
        outer = os.statvfs(self._home)
        disk = outer.f_bavail * outer.f_frsize, outer.f_blocks * outer.f_frsize
        return Room(device.size, device.allocated, inner.f_bavail * inner.f_frsize, self.file.stat().st_blocks * 512, *disk)

    def fit_size(self) -> None:
        """Reserve room, and resize the file system."""
        room = self.measure_room()
        reserved, size = plan_room(room)
        if size > room.size:
            os.truncate(self.file, max(size, self.file.stat().st_size))
            self._run("losetup", "--set-capacity", btrfs.read_device(self.root).path)
        if size != room.size:
            btrfs.resize_device(self.root, size)
        if reserved - room.reserved >= LEAST_CHANGE:
            btrfs.reserve_bytes(self.file, reserved)

    def _fit_quietly(self) -> None:
        """The next try follows soon, and the status warns of a file that has not grown."""
        with suppress(OSError, HaError):
            self.fit_size()

    @contextmanager
    def tended(self) -> Iterator[None]:
        """Keep fitting the size meanwhile, and scrub the file system when that is due."""
        ended = threading.Event()

        def tend() -> None:
            while not ended.wait(UPKEEP_SECONDS):
                with suppress(OSError):
                    if self.is_mounted:
                        self._fit_quietly()
                        self._scrub_when_due()

        threading.Thread(target=tend, daemon=True).start()
        try:
            yield
        finally:
            ended.set()

    def _scrub_when_due(self) -> None:
        if not self._scrubbed.exists() or abs(time.time() - self._scrubbed.stat().st_mtime) > SCRUB_SECONDS:
            self._scrubbed.touch()
            threading.Thread(target=self._scrub, daemon=True).start()

    def scrub_briefly(self, seconds: float) -> None:
        """Read as many blocks as that time allows."""
        scrub = threading.Thread(target=self._scrub)
        scrub.start()
        scrub.join(seconds)
        while scrub.is_alive():
            btrfs.cancel_scrub(self.root)
            scrub.join(0.1)

    def _scrub(self) -> None:
        """Some kernels do not count what a scrub finds, so a file remembers it."""
        try:
            if count := btrfs.scrub_device(self.root):
                self._host.replace(self._damaged, f"{count}\n")
        except (OSError, HaError) as error:
            LOG.debug("%s was not scrubbed: %s", self.root, error)

    def find_damage(self) -> str:
        """Return why the file cannot be trusted; "" if nothing is known."""
        if self.file.exists() and (self._damaged.exists() or (self.is_mounted and btrfs.count_damage(self.root))):
            return f"{self.file} has blocks with wrong checksums"
        return "" if self.is_mounted or not self.file.exists() else self._unreadable
