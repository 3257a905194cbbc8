"""Decides how large a mirror's file system is, and how much of it may be used. Pure.

The file is sparse, so unused blocks cost nothing. Enough of them are kept ahead for a sudden large write, and no more,
because a new partner compares them all. Those for which the disk has no room are withheld, so that a program is told that the disk is
full before a write to the file can fail.
"""

from __future__ import annotations

from typing import NamedTuple

from osvc_ha.systems.folder.plan.mirror import MB

LEAST_GROWTH = 32 * MB
# The node's other programs keep a twentieth of the disk, and at most this.
LARGEST_MARGIN = 1024 * MB
LEAST_WASTE = 256 * MB
# mkfs makes one inode for so many bytes.
BYTES_OF_AN_INODE = 16384


class Usage(NamedTuple):
    """Describes the file system, in bytes. free_inodes: how many more files it can have."""

    used: int
    free: int
    free_inodes: int


def measure_spare(free: int, total: int) -> int:
    """Return how much more the mirrors may take of a disk."""
    return max(0, free - min(total // 20, LARGEST_MARGIN))


def plan_growth(usage: Usage, headroom: int, spare: int, is_copying: bool) -> int:
    """Return the bytes to add. Growing interrupts a copy to the partner, so it then waits for longer."""
    free = min(usage.free, usage.free_inodes * BYTES_OF_AN_INODE)
    wanted = min(max(headroom, usage.used // 4), spare)
    if free >= (wanted // 4 if is_copying else wanted * 3 // 4) or wanted - free < LEAST_GROWTH:
        return 0
    return (wanted - free) // MB * MB


def is_stunted(usage: Usage, spare: int) -> bool:
    """Is it about to refuse writes for which the disk has room?"""
    return usage.free < LEAST_GROWTH // 2 and spare > 2 * LEAST_GROWTH


def plan_withheld(usage: Usage, spare: int) -> int:
    """Return the free bytes that no program may take."""
    return max(0, usage.free - spare)


def is_wasteful(usage: Usage, taken: int) -> bool:
    """Does the file keep much room for files that were deleted? taken: what it takes of the disk."""
    return taken - usage.used > max(LEAST_WASTE, usage.used // 4)
