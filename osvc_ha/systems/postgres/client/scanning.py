"""The processes named postgres on this machine, containers included."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterable
from typing import List, Tuple
from weakref import WeakSet

from osvc_ha.host import Host
from osvc_ha.machine.processes import parent_of, search, text_of
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.postgres.config import Config
from osvc_ha.systems.postgres.state.pidfile import parse_pid_file
from osvc_ha.systems.postgres.state.processes import Found, Process, sort_out

from .directory import text_on_disk

NAMES = ("postgres", "postmaster")
DEBIANS = re.compile(r"/(postgresql(?:@[^/\n]*)?\.service)$", re.MULTILINE)
STAT_SECONDS = 2.0
# Where the volume hung once, it is not asked again by this process: each question may leave a child that cannot be killed.
HUNG: WeakSet[Host] = WeakSet()


def processes(config: Config, host: Host) -> Tuple[Process, ...]:
    """All of them, with whether they work in the data directory."""
    found = search(lambda one: True, host, NAMES)
    here = _working_in(config.directory, [one.pid for one in found], host)
    return tuple(Process(one.pid, parent_of(one.pid), one.argv, one.pid in here) for one in found)


def running(config: Config, host: Host, noted: int = 0) -> Found:
    """They, sorted out."""
    return sort_out(processes(config, host), config.directory, noted)


def served_instead(config: Config, pid: int, host: Host) -> str:
    """The data directory that this postmaster works in, when its configuration sent it to another than ours; "" while it is on its way."""
    try:
        place = os.readlink(f"/proc/{pid}/cwd")
    except OSError:
        return ""
    noted = parse_pid_file(text_on_disk(f"/proc/{pid}/cwd/postmaster.pid", host)).pid
    return place if noted == pid and place != config.directory else ""


def unit_of(pid: int, host: Host) -> str:
    """Debian's unit, if it has started this process; else "". systemd writes the name of an instance with its dashes escaped."""
    found = DEBIANS.search(text_of(pid, "cgroup", host))
    return found.group(1).replace("\\x2d", "-") if found else ""


def _working_in(directory: str, pids: List[int], host: Host) -> frozenset[int]:
    """By device and inode, so that one in a container counts. A program looks them up, for stat() waits for the disk.

    Where that hangs, by the path, which the kernel tells without the disk.
    """
    if not pids:
        return frozenset()
    try:
        if host in HUNG:
            return _by_path(directory, pids)
        done = host.run(["stat", "-L", "-c", "%d:%i %n", "--", directory, *(f"/proc/{pid}/cwd" for pid in pids)], STAT_SECONDS)
    except ApplyError:
        HUNG.add(host)
        return _by_path(directory, pids)
    # What has ended since is an error of one line, and the others are told all the same.
    numbers = {path: number for number, _, path in (line.partition(" ") for line in done.out.splitlines())}
    wanted = numbers.get(directory, "")
    return frozenset(pid for pid in pids if wanted and numbers.get(f"/proc/{pid}/cwd") == wanted)


def _by_path(directory: str, pids: Iterable[int]) -> frozenset[int]:
    found = set()
    for pid in pids:
        with contextlib.suppress(OSError):
            if os.readlink(f"/proc/{pid}/cwd") == directory:
                found.add(pid)
    return frozenset(found)
