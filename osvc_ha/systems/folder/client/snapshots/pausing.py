"""Pauses the containers that may write to a folder."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

from osvc_ha.host import Host
from osvc_ha.machine.freezer import (
    LONGEST_PAUSE,
    choose_freezers,
    find_top,
    locate_own_cgroup,
    pausing,
    read_cgroup,
    set_frozen,
    taking_turn,
)
from osvc_ha.machine.mounts import mount_points
from osvc_ha.machine.processes import text_of
from osvc_ha.systems.folder.config import Config

from .disk import LIVE, UNPAUSED

# In runtime_dir, during a pause: the files that end it.
PAUSED = "paused"
TOO_LONG = f"a snapshot has taken more than {LONGEST_PAUSE} s, so its containers went on; check the speed of this disk"
NO_FREEZER = "its containers have no cgroup v2 of their own, so snapshots are taken without a pause; boot with cgroup v2"


class Writers(NamedTuple):
    """Holds a survey of all processes. devices: mount point -> its device. cgroups: device -> those of its writers; "" for none."""

    devices: dict[str, str]
    cgroups: dict[str, set[str]]


@lru_cache(maxsize=1)
def _survey_writers(second: int, host: Host) -> Writers:
    """A container is a mount namespace with a writable mount of a ``live``. All folders share the survey of one second."""
    own = text_of(os.getpid(), "mountinfo", host)
    found = Writers({point: device for device, point in mount_points(own)}, {})
    top = find_top()
    namespaces = {os.readlink("/proc/self/ns/mnt"): set[str]()}
    inherited = tuple(row[4] for row in _list_live_mounts(own))
    for pid in map(int, filter(str.isdecimal, os.listdir("/proc"))):
        with suppress(OSError):
            if (namespace := os.readlink(f"/proc/{pid}/ns/mnt")) not in namespaces:
                namespaces[namespace] = _list_written_devices(text_of(pid, "mountinfo", host), inherited)
            for device in namespaces[namespace]:
                # A process that has ended has no cgroup.
                if not top or read_cgroup(pid, host):
                    found.cgroups.setdefault(device, set()).add(locate_own_cgroup(pid, top, host))
    return found


def _list_live_mounts(mountinfo: str) -> list[list[str]]:
    rows = (line.split() for line in mountinfo.splitlines() if f" /{LIVE}" in line)
    return [row for row in rows if f"{row[3]}/".startswith(f"/{LIVE}/")]


def _list_written_devices(mountinfo: str, inherited: tuple[str, ...]) -> set[str]:
    """inherited: the node's own mounts, such as Docker's volumes, which each sandboxed daemon has too. Only our rsync has nosymfollow."""
    rows = (row for row in _list_live_mounts(mountinfo) if not row[4].endswith(inherited))
    return {row[2] for row in rows if row[5].startswith("rw") and "nosymfollow" not in row[5]}


@contextmanager
def pause_writers(config: Config, root: Path, host: Host) -> Iterator[None]:
    """Pause the containers of the file system at ``root``. ApplyError if they have gone on too early."""
    writers = _survey_writers(int(time.monotonic()), host)
    cgroups = writers.cgroups.get(writers.devices.get(os.path.realpath(root), ""), set())
    host.replace(config.runtime(UNPAUSED), NO_FREEZER) if "" in cgroups else host.remove(config.runtime(UNPAUSED))
    with ExitStack() as stack:
        if own := {Path(cgroup) for cgroup in cgroups if cgroup}:
            stack.enter_context(taking_turn(alone=False))
        if freezers := choose_freezers(own):
            host.replace(config.runtime(PAUSED), "\n".join(map(str, freezers)), 0o600)
            stack.callback(host.remove, config.runtime(PAUSED))
            stack.enter_context(pausing(freezers, TOO_LONG))
        yield


def resume_writers(config: Config, host: Host) -> None:
    """End a pause of a sender that has died together with its guard."""
    set_frozen([*map(Path, (host.read(config.runtime(PAUSED)) or "").splitlines())], False)
    host.remove(config.runtime(PAUSED))
