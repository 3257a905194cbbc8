"""This node's disks that fill. The agents do not carry that, so each node tells of its own."""

from __future__ import annotations

import math
import os
import shlex
from collections.abc import Collection, Mapping
from contextlib import suppress
from pathlib import Path

from osvc_ha.cluster.conventions import MIRROR_DISK
from osvc_ha.host import Host
from osvc_ha.machine.mounts import plain
from osvc_ha.node.alerts.findings import DISK, Finding

MOUNTS = Path("/proc/self/mounts")
# A network's file system may hang, and every node would tell of it.
LOCAL = ("ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs")
# Percent. With one limit, a disk near it would send a message at each crossing.
FULL = 90
ROOMY = 85


def measure_disks(host: Host) -> dict[str, int]:
    """Map the mount point of each local disk to the percent in use, of its blocks or its inodes."""
    points: dict[str, str] = {}
    for device, point, kind, options, *_ in (line.split() for line in (host.read(MOUNTS, lossy=True) or "").splitlines()):
        # The file of a folder by snapshots, or of a mirror, grows by itself on a disk that is measured.
        is_mirror = device.startswith("/dev/drbd") and point.endswith(f"/{MIRROR_DISK}")
        is_disk = kind in LOCAL and not device.startswith("/dev/loop") and not is_mirror
        # The root of a container or an appliance may be of any kind.
        if (is_disk or point == "/") and "ro" not in options.split(","):
            points.setdefault(device, plain(point))
    shares = {}
    for point in points.values():
        with suppress(OSError):
            found = os.statvfs(point)
            used = found.f_blocks - found.f_bfree
            blocks = used / (used + found.f_bavail or 1)
            inodes = (found.f_files - found.f_ffree) / (found.f_files or 1)
            shares[point] = math.ceil(100 * max(blocks, inodes))
    return shares


def find_full_disks(shares: Mapping[str, int], told: Collection[str], local: str) -> dict[str, Finding]:
    """Return the findings, by key. told: the keys that people know of."""
    found = {}
    for point, share in shares.items():
        if share >= (ROOMY if f"{DISK} {point}" in told else FULL):
            look = f"`du -xh -d 2 {shlex.quote(point)}` there shows what takes the room"
            found[f"{DISK} {point}"] = Finding(f"the disk {point} of {local} is {share} % full; {look}", 0.0)
    return found
