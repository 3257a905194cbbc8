"""Timelines, base backups and WAL files in pgBackRest's repository, and which of them a restore needs. Pure.

Every promotion begins a timeline. A failover continues the timeline before it. A restore to an earlier time abandons the rest of it.
PostgreSQL follows the newest timeline by default, and takes the first WAL file that it cannot get for the end of the WAL.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

SEGMENT = re.compile(r"[0-9A-F]{24}\Z")
HISTORY = re.compile(r"[0-9A-F]{8}\.history\Z")
# PostgreSQL's reason for a timeline that begins at the end of the WAL. It is never translated.
AT_THE_END = "no recovery target specified"
# Bytes of a WAL file, the usual size first.
SIZES = tuple(1 << power for power in (24, *range(20, 31)))


class Fork(NamedTuple):
    """A line of a history file: a timeline, and where its successor branches off."""

    timeline: int
    lsn: int
    reason: str = AT_THE_END


class Timeline(NamedTuple):
    """Describes one timeline in the archive.

    forks: its ancestors, the oldest first. begun: when its history file was archived, in whole seconds since the epoch.
    """

    number: int
    forks: tuple[Fork, ...] = ()
    begun: int = 0


class Backup(NamedTuple):
    """A base backup. ended: in whole seconds since the epoch. first, last: the WAL files that make it consistent.

    lsn: where it ends. size: of a WAL file. system: the database's identifier. repository: the number of the one that has it.
    """

    label: str
    ended: int
    first: str
    last: str
    lsn: int
    size: int = SIZES[0]
    system: str = ""
    repository: int = 1

    @property
    def timeline(self) -> int:
        """The timeline on which it was taken."""
        return int(self.last[:8], 16)


def position(lsn: str) -> int:
    """Return a WAL position such as 0/3000060, as a number."""
    high, low = lsn.split("/")
    return int(high, 16) << 32 | int(low, 16)


def segment(name: str, size: int) -> int:
    """Return the running number of a WAL file."""
    return int(name[8:16], 16) * ((1 << 32) // size) + int(name[16:24], 16)


def forks_in(history: str) -> tuple[Fork, ...]:
    """Return the lines of a history file."""
    lines = re.findall(r"^(\d{1,10})\s+([0-9A-F]{1,8}/[0-9A-F]{1,8})[ \t]*(.*)", history, re.MULTILINE)
    return tuple(Fork(int(timeline), position(lsn), reason.strip()) for timeline, lsn, reason in lines)


def system_of(stanza: Mapping[str, Any], entry: Mapping[str, Any]) -> str:
    """Return the identifier of the database of a backup or an archive in `pgbackrest info`. A major upgrade gives it a new one."""
    return next((str(database["system-id"]) for database in stanza["db"] if entry["database"].items() <= database.items()), "")


def backups_in(stanza: Mapping[str, Any]) -> tuple[Backup, ...]:
    """List the backups from `pgbackrest info`, the oldest first.

    Before version 2.38 it has no positions, so the last WAL file stands for the end.
    """
    found = []
    for backup in stanza.get("backup", ()):
        first = backup["archive"]["start"]
        last = backup["archive"]["stop"]
        stop = (backup.get("lsn") or {}).get("stop")
        lsn = position(stop) if stop else segment(last, SIZES[0]) * SIZES[0] + 1
        size = next((size for size in SIZES if (lsn - 1) // size == segment(last, size)), SIZES[0])
        where = system_of(stanza, backup), backup["database"].get("repo-key", 1)
        found.append(Backup(backup["label"], backup["timestamp"]["stop"], first, last, lsn, size, *where))
    return tuple(sorted(found, key=lambda backup: backup.ended))


def current_at(timelines: Sequence[Timeline], time: float | None) -> Timeline:
    """Return the timeline that has what clients saw at this time; the newest for None.

    Later failovers are followed: the last WAL file before a failover is archived only as a part of the next timeline.
    """
    found, *later = sorted(timelines)
    for timeline in later:
        continues = not timeline.forks or (timeline.forks[-1].timeline, timeline.forks[-1].reason) == (found.number, AT_THE_END)
        if time is not None and timeline.begun + 1 > time and not continues:
            break
        found = timeline
    return found


def base_of(backups: Sequence[Backup], timeline: Timeline) -> Backup | None:
    """Return the newest backup from which the WAL leads to this timeline."""
    ends = {fork.timeline: fork.lsn for fork in timeline.forks}
    return next(
        (backup for backup in reversed(backups) if backup.timeline == timeline.number or backup.lsn <= ends.get(backup.timeline, 0)), None
    )


def name_of(number: int, timeline: Timeline, size: int) -> str:
    """Return the WAL file that a restore to this timeline reads. The file with a fork in it belongs to the later timeline."""
    owner = next((fork.timeline for fork in timeline.forks if number < fork.lsn // size), timeline.number)
    high, low = divmod(number, (1 << 32) // size)
    return f"{owner:08X}{high:08X}{low:08X}"


def needed(backup: Backup, timeline: Timeline, written: Collection[str]) -> Iterator[str]:
    """Yield the WAL files from a backup to the newest of those that are known to be written, or to the last fork."""
    size = backup.size
    own = (segment(name, size) for name in (backup.last, *written) if name == name_of(segment(name, size), timeline, size))
    end = max((segment(backup.last, size), *own, *(fork.lsn // size - 1 for fork in timeline.forks)))
    return (name_of(number, timeline, size) for number in range(segment(backup.first, size), end + 1))
