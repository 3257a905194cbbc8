"""What stays on the node when the volume moves: targets of links out of the data directory, and files that settings name. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from osvc_ha.machine.mounts import plain

# Lost with the node.
IN_MEMORY = frozenset({"tmpfs", "ramfs", "overlay", "rootfs", "devtmpfs"})
# Network file systems are left out: they may be in the fstab of every node, with the same content.
ON_DISK = frozenset({"ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "jfs", "reiserfs"})


@dataclass(frozen=True)
class Link:
    """A link in the data directory that leads to data. name: "" for the directory itself. there: does its target exist?

    stays: is the target on a file system that does not move with the volume?
    """

    name: str
    target: str
    there: bool = True
    stays: bool = False


@dataclass(frozen=True)
class Places:
    """The file systems of this node. mounts: (mount point, type), in the kernel's order. boot: mount points of its fstab."""

    mounts: tuple[tuple[str, str], ...] = ()
    boot: frozenset[str] = frozenset()

    def of(self, path: str) -> tuple[str, str]:
        """Mount point and type of the file system that a path is on."""
        found = ("/", "")
        for point, sort in self.mounts:
            if is_below(path, point) and len(point) >= len(found[0]):
                found = (point, sort)
        return found

    def stays(self, path: str, home: str) -> bool:
        """Does a path stay on this node when the volume with ``home`` moves?

        Another volume that OpenSVC mounts may move along, so it does not count as staying. One that the node mounts at boot does.
        """
        if is_below(path, home) or self.of(path) == self.of(home):
            return False
        point, sort = self.of(path)
        return point == "/" or sort in IN_MEMORY or (point in self.boot and sort in ON_DISK)


def is_below(path: str, folder: str) -> bool:
    """Is it that folder, or in it?"""
    return path == folder or path.startswith(folder.rstrip("/") + "/")


def parse_places(mountinfo: str, fstab: str) -> Places:
    """Read the mounts from /proc/self/mountinfo and /etc/fstab. Other lines are skipped."""
    mounts = []
    for line in mountinfo.splitlines():
        words, _, rest = line.partition(" - ")
        if len(words.split()) > 4 and rest.split():
            mounts.append((plain(words.split()[4]), rest.split()[0]))
    rows = [line.split() for line in fstab.splitlines() if not line.lstrip().startswith("#")]
    return Places(tuple(mounts), frozenset(plain(row[1]) for row in rows if len(row) > 3 and "noauto" not in row[3].split(",")))


def left_behind(files: Mapping[str, str], places: Places, home: str, config_file: str) -> tuple[str, ...]:
    """Return ``name=path`` of the settings whose files stay on this node.

    Files beside a ``config_file`` outside of the volume are meant to stay, and left out. The pid file of Debian's own cluster is not there.
    """
    meant = config_file.rpartition("/")[0] if config_file else ""
    named = ((name, path) for name, path in sorted(files.items()) if path.startswith("/"))
    return tuple(f"{name}={path}" for name, path in named if places.stays(path, home) and not (meant and path.startswith(f"{meant}/")))


def parse_links(reported: Iterable[tuple[str, str, bool]], places: Places, home: str) -> tuple[Link, ...]:
    """Return the links that client/peek.py reports."""
    return tuple(Link(str(name), str(target), there is True, places.stays(str(target), home)) for name, target, there in reported)
