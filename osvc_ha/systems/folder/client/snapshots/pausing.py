"""Pauses the containers that may write to a folder, by the freezer of cgroup v2. Unlike SIGSTOP, their programs do not notice that."""

from __future__ import annotations

import os
import select
import subprocess
import time
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from functools import lru_cache
from pathlib import Path
from typing import Dict, List, NamedTuple, Set, Tuple

from osvc_ha.host import Host
from osvc_ha.machine.mounts import mount_points
from osvc_ha.machine.processes import text_of
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.folder.config import Config

from .disk import LIVE, UNPAUSED

# In runtime_dir, during a pause: the files that end it.
PAUSED = "paused"
LONGEST_PAUSE, FREEZE_SECONDS = 10, 1.0
# A process of its own ends the pause if ours dies or hangs.
GUARD = ("bash", "--norc", "-pc", f'read -t {LONGEST_PAUSE} || for file; do echo 0 >"$file"; done', "osvc-ha")
NO_FREEZER = "its containers have no cgroup v2 of their own, so snapshots are taken without a pause; boot with cgroup v2"


class Writers(NamedTuple):
    """Holds a survey of all processes. devices: mount point -> its device. cgroups: device -> those of its writers; "" for none."""

    devices: Dict[str, str]
    cgroups: Dict[str, Set[str]]


@lru_cache(maxsize=1)
def _survey_writers(second: int, host: Host) -> Writers:
    """A container is a mount namespace with a writable mount of a ``live``. All folders share the survey of one second."""
    own = text_of(os.getpid(), "mountinfo", host)
    found = Writers({point: device for device, point in mount_points(own)}, {})
    # The second is where systemd has it beside cgroup v1.
    top = next((top for top in ("/sys/fs/cgroup", "/sys/fs/cgroup/unified") if os.path.exists(f"{top}/cgroup.controllers")), "")
    ours, namespaces = f"{_read_cgroup(os.getpid(), host)}/", {os.readlink("/proc/self/ns/mnt"): set[str]()}
    inherited = tuple(row[4] for row in _list_live_mounts(own))
    for pid in map(int, filter(str.isdecimal, os.listdir("/proc"))):
        with suppress(OSError):
            if (namespace := os.readlink(f"/proc/{pid}/ns/mnt")) not in namespaces:
                namespaces[namespace] = _list_written_devices(text_of(pid, "mountinfo", host), inherited)
            for device in namespaces[namespace]:
                if cgroup := _read_cgroup(pid, host) if top else "/":
                    found.cgroups.setdefault(device, set()).add("" if ours.startswith(f"{cgroup.rstrip('/')}/") else top + cgroup)
    return found


def _list_live_mounts(mountinfo: str) -> List[List[str]]:
    rows = (line.split() for line in mountinfo.splitlines() if f" /{LIVE}" in line)
    return [row for row in rows if f"{row[3]}/".startswith(f"/{LIVE}/")]


def _list_written_devices(mountinfo: str, inherited: Tuple[str, ...]) -> Set[str]:
    """inherited: the node's own mounts, such as Docker's volumes, which each sandboxed daemon has too. Only our rsync has nosymfollow."""
    rows = (row for row in _list_live_mounts(mountinfo) if not row[4].endswith(inherited))
    return {row[2] for row in rows if row[5].startswith("rw") and "nosymfollow" not in row[5]}


def _read_cgroup(pid: int, host: Host) -> str:
    return next((line[3:] for line in text_of(pid, "cgroup", host).splitlines() if line.startswith("0::")), "")


def _choose_freezers(cgroups: Collection[Path]) -> List[Path]:
    """runc fails a health check while the container's own cgroup is frozen. So its parent is taken, if that has nothing else."""
    chosen = set()
    for cgroup in cgroups:
        with suppress(OSError):
            parent = cgroup.parent
            alone = all(other in cgroups for other in parent.iterdir() if other.is_dir()) and not (parent / "cgroup.procs").read_text()
            freezer = (parent if alone and (parent / "cgroup.freeze").exists() else cgroup) / "cgroup.freeze"
            # What somebody else has paused stays paused.
            if freezer.read_text() == "0\n":
                chosen.add(freezer)
    return sorted(chosen)


def _set_frozen(freezers: Collection[Path], frozen: bool) -> None:
    for freezer in freezers:
        # The container may have ended.
        with suppress(OSError), freezer.open("r+") as file:
            file.write(str(int(frozen)))


def _await_frozen(freezers: Collection[Path]) -> None:
    """A process freezes when its system call has returned."""
    give_up = time.monotonic() + FREEZE_SECONDS
    for freezer in freezers:
        with suppress(OSError), freezer.with_name("cgroup.events").open("rb", 0) as events:
            changes = select.poll()
            changes.register(events, select.POLLPRI)
            while b"frozen 1" not in os.pread(events.fileno(), 100, 0) and (left := give_up - time.monotonic()) > 0:
                changes.poll(1000 * left)


@contextmanager
def pause_writers(config: Config, root: Path, host: Host) -> Iterator[None]:
    """Pause the containers of the file system at ``root``. ApplyError if they have gone on too early."""
    writers = _survey_writers(int(time.monotonic()), host)
    cgroups = writers.cgroups.get(writers.devices.get(os.path.realpath(root), ""), set())
    host.replace(config.runtime(UNPAUSED), NO_FREEZER) if "" in cgroups else host.remove(config.runtime(UNPAUSED))
    if not (freezers := _choose_freezers({Path(cgroup) for cgroup in cgroups if cgroup})):
        yield
        return
    host.replace(config.runtime(PAUSED), "\n".join(map(str, freezers)), 0o600)
    with subprocess.Popen([*GUARD, *map(str, freezers)], stdin=subprocess.PIPE, start_new_session=True) as guard:
        try:
            _set_frozen(freezers, True)
            _await_frozen(freezers)
            yield
        finally:
            _set_frozen(freezers, False)
            is_late = guard.poll() is not None
            guard.communicate(b"\n")
            host.remove(config.runtime(PAUSED))
    if is_late:
        raise ApplyError(f"a snapshot has taken more than {LONGEST_PAUSE} s, so its containers went on; check the speed of this disk")


def resume_writers(config: Config, host: Host) -> None:
    """End a pause of a sender that has died together with its guard."""
    _set_frozen([*map(Path, (host.read(config.runtime(PAUSED)) or "").splitlines())], False)
    host.remove(config.runtime(PAUSED))
