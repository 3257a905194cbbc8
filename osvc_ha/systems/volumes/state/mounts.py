"""What is mounted, and how the mount point answers. Pure."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from osvc_ha.machine.mounts import plain
from osvc_ha.planner.errors import ObserveError

# The kernel's table of mounts, proc_pid_mountinfo(5).

# ext4 of Linux 6.15 and later says the second when errors=remount-ro has struck, and rw beside it.
READ_ONLY = frozenset({"ro", "emergency_ro", "shutdown"})


@dataclass(frozen=True)
class Mount:
    """One row. device: ``major:minor``. root: the part of the filesystem that is mounted.

    own, shared: options of the mount, and of the filesystem.
    """

    device: str
    root: str
    at: str
    fstype: str
    source: str
    own: tuple[str, ...] = ()
    shared: tuple[str, ...] = ()

    @property
    def read_only(self) -> bool:
        """Would a write be refused?"""
        return bool(READ_ONLY & {*self.own, *self.shared})

    @property
    def struck(self) -> bool:
        """Has the filesystem turned read only while its mount has not: it met an error."""
        return bool(READ_ONLY & set(self.shared)) and "ro" not in self.own


def parse_mountinfo(text: str) -> tuple[Mount, ...]:
    """Return the rows, in the kernel's order: of two at one place, the later hides the earlier. ObserveError for a row of another form."""
    return tuple(_row(line) for line in text.split("\n") if line)


def _row(line: str) -> Mount:
    left, dash, right = line.partition(" - ")
    before = left.split(" ")
    after = right.split(" ")
    if not dash or len(before) < 6 or len(after) < 3:
        raise ObserveError(f"mountinfo: unexpected line {line!r}")
    fstype = after[0]
    source = after[1]
    shared = after[2]
    return Mount(
        device=before[2],
        root=plain(before[3]),
        at=plain(before[4]),
        fstype=fstype,
        source=plain(source),
        own=tuple(before[5].split(",")),
        shared=tuple(shared.split(",")),
    )


def topmost(mounts: Sequence[Mount], place: str) -> Mount | None:
    """Return what one sees there; None when nothing is mounted."""
    return next((mount for mount in reversed(mounts) if mount.at == place), None)


def below(mounts: Sequence[Mount], place: str) -> tuple[str, ...]:
    """Mount points inside it."""
    return tuple(sorted({mount.at for mount in mounts if mount.at.startswith(f"{place}/")}))


def elsewhere(mounts: Sequence[Mount], place: str, device: str) -> tuple[str, ...]:
    """Return where else a device is mounted, in whole."""
    return tuple(sorted({mount.at for mount in mounts if device and mount.device == device and mount.root == "/" and mount.at != place}))


# The answer of client/touch.py about the mount point and the device.


@dataclass(frozen=True)
class Place:
    """The mount point. path: without symbolic links on the way. link: where it points, when it is one itself.

    kind: absent, directory or other. entries: some of what is in a directory on which nothing is mounted.
    """

    path: str
    link: str = ""
    kind: str = "directory"
    entries: tuple[str, ...] = ()


@dataclass(frozen=True)
class Device:
    """What is to be mounted. number: ``major:minor`` of a block device. trouble: why it cannot be used, a sentence; "" when it can.

    real: a folder without symbolic links on the way. superblock: a digest, where it was asked for.
    """

    number: str = ""
    trouble: str = ""
    real: str = ""
    superblock: str = ""


@dataclass(frozen=True)
class Answer:
    """How a mount answered. hung: not in time. error: the errno's name and the system's words. same: a folder's mount is that folder.

    used: percent of its space, -1 when unknown. stuck: the pid of an earlier process that still waits in the kernel.
    alone: CephFS answers, and its monitors do not.
    """

    hung: bool = False
    error: str = ""
    words: str = ""
    same: bool = True
    used: int = -1
    stuck: int = 0
    alone: bool = False

    @property
    def well(self) -> bool:
        """It answers."""
        return not self.hung and not self.error


@dataclass(frozen=True)
class Client:
    """The FUSE process that serves a mount: pid 0 when there is none on this node."""

    pid: int = 0
    argv: tuple[str, ...] = ()


@dataclass(frozen=True)
class Touched:
    """All of it."""

    place: Place
    device: Device
    answer: Answer
    client: Client


def parse_touched(text: str) -> Touched:
    """Return the program's JSON. ObserveError when it is not JSON, or incomplete."""
    try:
        reported = json.loads(text)
        client = Client(int(reported["client"]["pid"]), tuple(str(word) for word in reported["client"]["argv"]))
        return Touched(_parse_place(reported["place"]), _device(reported["device"]), _answer(reported["answer"]), client)
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
        raise ObserveError(f"looking at the mount point: unreadable answer {text[:200]!r} ({type(error).__name__}: {error})") from error


def _parse_place(reported: Mapping[str, Any]) -> Place:
    return Place(str(reported["path"]), str(reported["link"]), str(reported["kind"]), tuple(str(entry) for entry in reported["entries"]))


def _device(reported: Mapping[str, Any]) -> Device:
    return Device(str(reported["number"]), str(reported["trouble"]), str(reported.get("real", "")), str(reported.get("superblock", "")))


def _answer(reported: Mapping[str, Any]) -> Answer:
    return Answer(
        bool(reported["hung"]),
        str(reported["error"]),
        str(reported["words"]),
        bool(reported["same"]),
        int(reported["used"]),
        int(reported["stuck"]),
        reported.get("alone") is True,
    )
