"""Pauses containers by the freezer of cgroup v2. Unlike SIGSTOP and `docker pause`, neither their programs nor the engine notice that."""

from __future__ import annotations

import fcntl
import os
import select
import subprocess
import time
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.processes import text_of
from osvc_ha.planner.errors import ApplyError

LONGEST_PAUSE = 10
FREEZE_SECONDS = 1.0
# A process of its own ends the pause if ours dies or hangs.
GUARD = ("bash", "--norc", "-pc", f'read -t {LONGEST_PAUSE} || for file; do echo 0 >"$file"; done', "osvc-ha")
LOCK = Path("/run/osvc_ha/pause.lock")


def find_top() -> str:
    """Return where cgroup v2 is mounted; "" if it is not. The second place is where systemd has it beside cgroup v1."""
    return next((top for top in ("/sys/fs/cgroup", "/sys/fs/cgroup/unified") if os.path.exists(f"{top}/cgroup.controllers")), "")


def read_cgroup(pid: int, host: Host) -> str:
    """Return a process's cgroup, below the top."""
    return next((line[3:] for line in text_of(pid, "cgroup", host).splitlines() if line.startswith("0::")), "")


def locate_own_cgroup(pid: int, top: str, host: Host) -> str:
    """Return the directory of a container's cgroup; "" if a pause of that cgroup would include this process."""
    cgroup = read_cgroup(pid, host) if top else "/"
    return "" if f"{read_cgroup(os.getpid(), host)}/".startswith(f"{cgroup.rstrip('/')}/") else top + cgroup


@contextmanager
def taking_turn(alone: bool) -> Iterator[None]:
    """Keep the end of one pause from ending another. The folders of snapshots have containers of their own, so they share the turn."""
    LOCK.parent.mkdir(exist_ok=True)
    with LOCK.open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX if alone else fcntl.LOCK_SH)
        yield


def choose_freezers(cgroups: Collection[Path]) -> list[Path]:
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


def set_frozen(freezers: Collection[Path], frozen: bool) -> None:
    """Begin or end a pause."""
    for freezer in freezers:
        # The container may have ended.
        with suppress(OSError), freezer.open("r+") as file:
            file.write(str(int(frozen)))


def list_pids(freezer: Path) -> list[int]:
    """Return the processes in a freezer's cgroup; none if that has gone."""
    try:
        return [int(pid) for pid in freezer.with_name("cgroup.procs").read_text().split()]
    except OSError:
        return []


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
def pausing(freezers: Collection[Path], too_long: str) -> Iterator[None]:
    """Pause during the context. too_long: the message of the ApplyError if the containers have gone on before its end."""
    with subprocess.Popen([*GUARD, *map(str, freezers)], stdin=subprocess.PIPE, start_new_session=True) as guard:
        try:
            set_frozen(freezers, True)
            _await_frozen(freezers)
            yield
        finally:
            set_frozen(freezers, False)
            is_late = guard.poll() is not None
            guard.communicate(b"\n")
    if is_late:
        raise ApplyError(too_long)
