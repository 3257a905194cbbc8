"""Decides how large the file is. Pure.

What btrfs has allocated is reserved on the disk, so other programs that fill the disk cannot fail its writes. Beyond that the file has a
sparse end, so that a sudden large write fits. That end is given up when the disk no longer has room for it.
"""

from __future__ import annotations

from typing import NamedTuple

from osvc_ha.cluster.conventions import SMALLEST_IMAGE

MB = 2**20
# btrfs allocates a tenth of its size at once, and up to three such chunks for a few files. So a longer sparse end would cost room.
AHEAD = 64 * MB
SPARSE_END = 2048 * MB
LEAST_CHANGE = 16 * MB
# The node's other programs keep a twentieth of the disk, and at most this.
LARGEST_MARGIN = 1024 * MB
WARN_SHARE = 0.15
WARN_BYTES = 10240 * MB


class Room(NamedTuple):
    """Holds bytes. size, allocated, unused: of btrfs. reserved: of its file. free, total: of the disk."""

    size: int
    allocated: int
    unused: int
    reserved: int
    free: int
    total: int

    @property
    def spare(self) -> int:
        """What the file may still take of the disk."""
        return max(0, self.free - min(self.total // 20, LARGEST_MARGIN))

    @property
    def left(self) -> int:
        """What the folder can still take."""
        return max(0, self.unused - max(0, self.size - self.reserved) + self.spare)


def plan_room(room: Room) -> tuple[int, int]:
    """Return the bytes to reserve, and the size of btrfs."""
    reserved = max(room.reserved, min(room.allocated + AHEAD, room.reserved + room.spare), min(room.allocated, room.reserved + room.free))
    spare = max(0, room.spare - (reserved - room.reserved))
    solid = max(reserved, room.allocated, SMALLEST_IMAGE)
    # Other folders count on the same spare room.
    wanted = min(max(SPARSE_END, room.allocated), spare // 2)
    present = room.size - solid
    too_small = present < wanted * 3 // 4 and wanted - present >= LEAST_CHANGE
    too_large = present > spare
    return reserved, (solid + wanted) // MB * MB if too_small or too_large else room.size


def warn_of_room(room: Room, directory: str) -> str:
    """Return a warning if the disk is nearly full, or the file has not grown; "" otherwise."""
    if room.free < min(WARN_SHARE * room.total, WARN_BYTES):
        return f"{directory} has room for {room.left // MB} MB more, and its disk has {room.free // MB} MB free; make room on that disk"
    if room.unused < AHEAD:
        return f"{directory} is full, although its disk has {room.free // MB} MB free; `dmesg` says why its file has not grown"
    return ""
