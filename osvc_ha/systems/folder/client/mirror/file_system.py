"""The ext4 of a mirror, on the active node."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from osvc_ha.cluster.conventions import MIRROR_DISK, OPEN_FOLDER
from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.machine.durable import sync_folder
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.folder.config import Config

from .programs import LONGEST, run_program
from .resource import Resource
from .room import BYTES_OF_AN_INODE, Usage

SENDER = f"{__package__}.sender"
BLOCK = 4096
# The file has only zeros, so neither mkfs nor the kernel has to write any.
MKFS = ("mkfs.ext4", "-qF", "-m0", f"-b{BLOCK}", f"-i{BYTES_OF_AN_INODE}", "-E", "nodiscard,assume_storage_prezeroed=1")
OPTIONS = "noatime,nodev,noinit_itable,errors=remount-ro"
# e2fsck has found nothing, or has mended it.
CHECKED = (0, 1, 2)
# The kernel keeps up to so many blocks back for itself.
KERNELS_BLOCKS = 4096


class FileSystem:
    """Handles it. root: where it is mounted. live: the application's directory in it."""

    def __init__(self, config: Config, resource: Resource, host: Host) -> None:
        self._resource = resource
        self._host = host
        self.root = Path(config.directory, MIRROR_DISK)
        self.live = self.root / "live"

    @property
    def is_mounted(self) -> bool:
        """Is it at ``root``?"""
        return os.path.ismount(self.root)

    @property
    def is_read_only(self) -> bool:
        """After an error, ext4 takes no write until it is mounted anew."""
        return self.is_mounted and bool(os.statvfs(self.root).f_flag & os.ST_RDONLY)

    def create(self) -> None:
        """Make an empty one."""
        run_program(self._host, *MKFS, self._resource.name_device())

    def mount(self) -> None:
        """Replay its journal, and mount it."""
        device = self._resource.name_device()
        run_program(self._host, "e2fsck", "-p", device, seconds=LONGEST, good=CHECKED)
        self.root.mkdir(0o700, exist_ok=True)
        run_program(self._host, "mount", "-t", "ext4", "-o", OPTIONS, device, self.root)

    def make_live(self) -> None:
        """Make the application's directory."""
        self.root.chmod(OPEN_FOLDER)
        self.live.mkdir()
        self.live.chmod(0o755)
        sync_folder(self.root)

    def unmount(self, seconds: float) -> None:
        """Unmount it. Programs that still use it after a second are killed."""
        began = self._host.monotonic()

        def try_unmounting() -> bool:
            if self._host.monotonic() - began > 1.0:
                self.kill_users()
            return not self.is_mounted or not self._host.run(["umount", str(self.root)], seconds).code

        if not self._host.wait(try_unmounting, seconds, 0.1):
            raise ApplyError(f"{self.root} cannot be unmounted; end the programs that use it")
        # That also unmounts it in the namespaces that have inherited it.
        self._host.remove_directory(self.root)

    def kill_users(self) -> None:
        """Kill each program that has one of its files open."""
        device = os.stat(self._resource.name_device()).st_rdev
        for pid in map(int, filter(str.isdecimal, os.listdir("/proc"))):
            if pid != os.getpid() and device in _list_used_devices(pid) and SENDER not in processes.command_line(pid, self._host):
                self._host.kill(pid, signal.SIGKILL)

    def measure_usage(self) -> Usage:
        """Return how full it is. The kernel knows that without a read."""
        found = os.statvfs(self.root)
        return Usage((found.f_blocks - found.f_bfree) * BLOCK, found.f_bfree * BLOCK, found.f_ffree)

    def withhold_room(self, size: int) -> None:
        """Keep so many free bytes from all programs. That writes nothing to the disks."""
        knob = Path("/sys/fs/ext4", Path(self._resource.name_device()).name, "reserved_clusters")
        knob.write_text(str(max(KERNELS_BLOCKS, size // BLOCK)))

    def grow(self) -> None:
        """Take the whole device."""
        run_program(self._host, "resize2fs", self._resource.name_device())

    def trim(self) -> None:
        """Give the room of deleted files back to both disks."""
        run_program(self._host, "fstrim", self.root, seconds=LONGEST)


def _list_used_devices(pid: int) -> Iterator[int]:
    with suppress(OSError):
        for link in ("cwd", "exe", *(f"fd/{name}" for name in os.listdir(f"/proc/{pid}/fd"))):
            with suppress(OSError):
                yield os.stat(f"/proc/{pid}/{link}").st_dev
