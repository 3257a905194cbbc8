"""The processes of this machine. A process that ends while it is read counts as ended.

psutil reads them, with two exceptions. Its start time moves when the clock is set, so age and identity come from the kernel's ticks.
And it splits a command line that a server has rewritten, and does not wait for an exec.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Collection
from pathlib import Path
from typing import NamedTuple

lazy import psutil

from osvc_ha.host import Host
from osvc_ha.planner.errors import ObserveError

PROC = Path("/proc")
# In /proc/<pid>/stat, counted from the state on: proc_pid_stat(5).
STATE = 0
FLAGS = 6
USER_TICKS = 11
KERNEL_TICKS = 12
BEGUN = 19
# Among the flags: PF_EXITING, PF_KTHREAD.
WITHOUT_PROGRAM = 0x4 | 0x200000
EXEC_SECONDS = 1.0
EXEC_POLL = 0.001


class Process(NamedTuple):
    """A running process. argv: its command line, which the process itself may have changed since its start."""

    pid: int
    argv: tuple[str, ...]

    def has(self, value: str, *options: str) -> bool:
        """Does the command line give one of these options that value, as ``--option value`` or ``--option=value``?"""
        pairs = zip(self.argv, self.argv[1:])
        return any(option in options and found == value for option, found in pairs) or any(
            f"{option}={value}" in self.argv for option in options
        )


Ours = Callable[[Process], bool]


def search(ours: Ours, host: Host, names: Collection[str] = ()) -> tuple[Process, ...]:
    """Return every running process that is ours, by pid. names: only programs of these names are looked at."""
    pids = sorted(int(name) for name in host.names(PROC) if name.isdecimal())
    named = (pid for pid in pids if not names or text_of(pid, "comm", host).strip() in names)
    return tuple(process for process in (Process(pid, command_line(pid, host)) for pid in named) if process.argv and ours(process))


def confirm(pid: int, ours: Ours, host: Host) -> int:
    """Return the pid if that process runs and is ours, else 0. A pid file outlives its process, and the kernel uses pids again."""
    argv = command_line(pid, host) if pid > 0 else ()
    return pid if argv and ours(Process(pid, argv)) else 0


def pid_in(file: Path, host: Host) -> int:
    """Return the pid in a pid file; 0 when the file is missing or holds none."""
    words = (host.read(file, lossy=True) or "").split()
    return int(words[0]) if words and words[0].isascii() and words[0].isdecimal() else 0


def command_line(pid: int, host: Host) -> tuple[str, ...]:
    """Return the program and arguments; empty for a process that has ended, reaped or not, and for a thread of the kernel.

    The kernel shows none during an exec, which is waited for. HAProxy's master makes one after each start and reload.
    """
    text = text_of(pid, "cmdline", host)
    give_up = host.monotonic() + EXEC_SECONDS
    while not text and _has_program(pid, host) and host.monotonic() < give_up:
        host.sleep(EXEC_POLL)
        text = text_of(pid, "cmdline", host)
    return tuple(text.rstrip("\0").split("\0")) if text.rstrip("\0") else ()


def _has_program(pid: int, host: Host) -> bool:
    fields = _stat(pid, host)
    return len(fields) > FLAGS and fields[STATE] not in ("Z", "X") and not int(fields[FLAGS]) & WITHOUT_PROGRAM


def age_of(pid: int, host: Host) -> float:
    """Return the seconds since the process was started, independent of the clock's setting; 0 when it has ended."""
    fields = _stat(pid, host)
    up = (host.read(PROC / "uptime", lossy=True) or "").split()
    return max(0.0, float(up[0]) - int(fields[BEGUN]) / os.sysconf("SC_CLK_TCK")) if fields and up else 0.0


def identity(pid: int, host: Host) -> str:
    """Return what tells a process from a later one with the same pid; "" when it has ended, reaped or not."""
    fields = _stat(pid, host)
    return fields[BEGUN] if fields and fields[STATE] not in ("Z", "X") else ""


def read_ticks(pid: int, host: Host) -> tuple[str, ...]:
    """Return a process's ``identity`` and the CPU that its threads have taken, for comparison; nothing when it has ended."""
    fields = _stat(pid, host)
    return (fields[BEGUN], fields[USER_TICKS], fields[KERNEL_TICKS]) if fields else ()


def started(pid: int, host: Host) -> str:
    """Return the same as ``identity``, but also of a zombie."""
    fields = _stat(pid, host)
    return fields[BEGUN] if fields else ""


def has_ended(pid: int, was: str, host: Host) -> bool:
    """Has the process of this ``identity`` ended with all its threads, as a pidfd would report?

    The main thread may be a zombie first. The sockets stay open until the last thread has ended.
    """
    return started(pid, host) != was or not host.alive(pid)


def read[ValueT](pid: int, attribute: Callable[[psutil.Process], ValueT], default: ValueT) -> ValueT:
    """Ask psutil about a process. Returns the default when the process has ended, or is not ours to read."""
    # A kernel without accounting of I/O has no io_counters.
    with contextlib.suppress(psutil.Error, OSError, AttributeError):
        return attribute(psutil.Process(pid))
    return default


def parent_of(pid: int) -> int:
    """Return the pid of the parent; 0 when the process has ended."""
    return read(pid, lambda process: process.ppid(), 0)


def read_owner(pid: int) -> str:
    """Return the uid that a process runs under; "" when it has ended."""
    return read(pid, lambda process: str(process.uids().real), "") if pid else ""


def waits_for_device(pid: int) -> bool:
    """Is the process in the kernel's uninterruptible sleep (state D)?"""
    return read(pid, lambda process: process.status() == "disk-sleep", False)


def cpu_time(pid: int) -> tuple[float, ...]:
    """Return the seconds in user and kernel mode, for comparison with an earlier reading."""
    return read(pid, lambda process: tuple(process.cpu_times()[:2]), ())


def transferred(pid: int) -> tuple[int, ...]:
    """Return the bytes read and written, for comparison with an earlier reading."""
    return read(pid, lambda process: tuple(process.io_counters()[2:]), ())


def switches(pid: int) -> tuple[int, ...]:
    """Return the context switches of the main thread, for comparison with an earlier reading."""
    return read(pid, lambda process: tuple(process.num_ctx_switches()), ())


def measure_tree(pid: int) -> int:
    """Return the bytes of memory of a process and its descendants. A page that processes share is divided among them."""
    descendants: list[int] = read(pid, lambda process: [child.pid for child in process.children(recursive=True)], [])
    return sum(read(member, lambda process: int(process.memory_full_info().pss), 0) for member in (pid, *descendants))


def shares(pid: int, namespace: str) -> bool:
    """Is it in the same namespace as this process? ``mnt``: it sees the same files. ``net``: the same addresses and ports."""
    with contextlib.suppress(OSError):
        return os.readlink(PROC / f"{pid}/ns/{namespace}") == os.readlink(PROC / f"self/ns/{namespace}")
    return False


def text_of(pid: int, file: str, host: Host) -> str:
    """Return a file below /proc/<pid>; "" when the process has ended, or the file is not ours to read."""
    with contextlib.suppress(ObserveError):
        return host.read(PROC / str(pid) / file, lossy=True) or ""
    return ""


def _stat(pid: int, host: Host) -> tuple[str, ...]:
    # The name stands in front in parentheses, and may hold spaces and parentheses itself.
    return tuple(text_of(pid, "stat", host).rpartition(")")[2].split())


def read_boot_id(host: Host) -> str:
    """Return what the kernel calls this boot."""
    return (host.read(Path("/proc/sys/kernel/random/boot_id")) or "").strip()
