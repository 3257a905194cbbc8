"""Which process named postgres is the postmaster of a data directory, and which ones a dead postmaster left running. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

# Every child gets this title at once, whatever update_process_title is (init_ps_display).
CHILD = "postgres: "
RECOVERING = " recovering "
# In the title of the startup process, while a WAL segment is missing.
WAITING = " waiting for "


@dataclass(frozen=True)
class Process:
    """A process named postgres. command: its arguments. here: the data directory is its working directory.

    Directories are compared by device and inode, so a process in a container, which sees another path, is found too.
    """

    pid: int
    parent: int = 0
    command: tuple[str, ...] = ()
    here: bool = False

    @property
    def is_child(self) -> bool:
        """Is it a postmaster's child?"""
        return bool(self.command) and self.command[0].startswith(CHILD)

    def is_started_on(self, directory: str) -> bool:
        """Was it started with -D and that directory? True also before it has changed to the directory, and after the volume is gone."""
        pairs = zip(self.command, self.command[1:])
        return any(flag in ("-D", "--pgdata") and value.rstrip("/") == directory for flag, value in pairs)


@dataclass(frozen=True)
class Found:
    """Holds the processes of one server.

    postmaster: 0 for none. children: its own. orphans: children of a dead one. others: postmasters of other directories.
    """

    postmaster: int = 0
    children: tuple[Process, ...] = ()
    orphans: tuple[int, ...] = ()
    others: tuple[int, ...] = ()


def sort_out(processes: Iterable[Process], directory: str, noted: int = 0) -> Found:
    """Sort processes by their role.

    directory: the data directory. noted: the pid in postmaster.pid, which decides while a new child has no title yet.
    """
    everybody = tuple(sorted(processes, key=lambda process: process.pid))
    pids = {process.pid for process in everybody}
    heads = [process for process in everybody if not process.is_child and (process.here or process.is_started_on(directory))]
    heads.sort(key=lambda process: (process.pid != noted, process.parent in pids, process.pid))
    postmaster = heads[0].pid if heads else 0
    rest = [process for process in everybody if process.here and process.pid != postmaster]
    children = tuple(process for process in rest if process.parent == postmaster)
    return Found(
        postmaster,
        children,
        () if postmaster else tuple(process.pid for process in rest),
        tuple(
            process.pid
            for process in everybody
            if not process.is_child and not process.here and process.parent not in pids and process.pid != postmaster
        ),
    )


def recovering(children: Iterable[Process]) -> str:
    """Return the WAL segment that the startup process replays, from its title; "" when it replays none."""
    for process in children:
        title = process.command[0] if process.is_child else ""
        if RECOVERING in title:
            return title.rpartition(RECOVERING)[2].split()[0] if title.rpartition(RECOVERING)[2].split() else ""
    return ""


def works(children: Iterable[Process]) -> tuple[Process, ...]:
    """Return the processes that do a recovery: the startup process, and the checkpointer at its end. Empty while it waits for WAL."""
    reported = [(process, process.command[0]) for process in children if process.is_child]
    if any("startup" in title and WAITING in title for _, title in reported):
        return ()
    return tuple(process for process, title in reported if "startup" in title or "checkpointer" in title)


def progress_of(segment: str, segments: Iterable[str]) -> str:
    """Return how far a replay is. segments: the names in pg_wal. Some files may only be kept for reuse, hence "at most"."""
    names = sorted(name for name in segments if len(name) == 24 and name[:8] == segment[:8] and not set(name) - set("0123456789ABCDEF"))
    if not segment or segment not in names:
        return f"at WAL segment {segment}" if segment else ""
    left = len(names) - names.index(segment) - 1
    return f"at WAL segment {segment}, at most {left} more to go"


# postmaster.pid, as src/include/utils/pidfile.h describes it, and the lock file of a socket, which begins alike.

# A pid of Linux, at most (PID_MAX_LIMIT).
LARGEST_PID = 4_194_304
PHASES = frozenset({"starting", "stopping", "ready", "standby"})


@dataclass(frozen=True)
class PidFile:
    """Holds the content of postmaster.pid.

    pid: 0 if unknown. started: seconds since the epoch. phase: starting, stopping, ready, standby or "".
    ``ready``: the server accepts writes. ``standby``: it is a hot standby.
    """

    pid: int = 0
    directory: str = ""
    started: int = 0
    port: int = 0
    socket_dir: str = ""
    phase: str = ""


def parse_pid_file(text: str) -> PidFile:
    """Parse postmaster.pid, whatever text it has. Missing lines, as in a file that is just being written, leave the defaults."""
    lines = text.split("\n")
    phase = _line(lines, 7)
    return PidFile(
        # postgres --single writes a negative one.
        pid=_number(_line(lines, 0).lstrip("-"), LARGEST_PID),
        directory=_line(lines, 1),
        started=_number(_line(lines, 2), 2**62),
        port=_number(_line(lines, 3), 65535),
        socket_dir=_line(lines, 4),
        phase=phase if phase in PHASES else "",
    )


def _line(lines: list[str], at: int) -> str:
    return lines[at].strip() if at < len(lines) else ""


def _number(text: str, most: int) -> int:
    if not (text.isascii() and text.isdigit()) or len(text) > 19:
        return 0
    return int(text) if int(text) <= most else 0
