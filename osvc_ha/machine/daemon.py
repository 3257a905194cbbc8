"""Running a server on this node: start it, wait until it serves, and end it."""

from __future__ import annotations

import signal
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.child import exit_code
from osvc_ha.machine.lazy_log import LazyLog
from osvc_ha.machine.logs import Logs
from osvc_ha.planner.errors import ApplyError

LOG = LazyLog("osvc_ha.daemon")
POLL = 0.05
QUICK_POLL = 0.02
KILL_SECONDS = 5.0
KEEPER = ("/bin/sh", "-c", 'while "$@"; [ $? -gt 128 ]; do sleep 1; done', "sh")
"""In front of a command: it is restarted after a death by a signal."""
CPU = Path("/proc/cpuinfo")
BY_SHELL = 128
"""A script whose program was killed ends with this, plus the signal."""


class Refused(ApplyError):
    """The start cannot succeed, however long it waits."""


class Ended(Refused):
    """The process ended before the server was ready."""


class Start:
    """One start of a server: its process, and what its logs say about it."""

    def __init__(self, program: str, host: Host, logs: Logs) -> None:
        self.pid = 0
        self.logs = logs
        self._program = program
        self._host = host
        self._watched = False

    def launch(
        self, argv: Sequence[str], log: Path, env: Mapping[str, str] | None = None, user: str = "", umask: int | None = None
    ) -> None:
        """Start the process, as ``Host.launch`` does."""
        self.pid = self._host.launch(argv, log, env, user, umask)
        self._watched = True

    def watch(self, pid: int) -> None:
        """Wait for a process that another program has just started; 0 for one that has ended."""
        self.pid = pid
        self._watched = True

    def adopt(self, pid: int) -> None:
        """Wait for a process that runs already; 0 for one that has just ended."""
        self.watch(pid)
        self.logs.include_earlier()

    def wait(self, ready: Callable[[], bool], given_up: Callable[[], bool], every: float = QUICK_POLL) -> bool:
        """Wait until the server is ready; False when it is given up first. Ended as soon as the process ends.

        Without ``launch`` or ``adopt`` somebody else keeps the process, and it is not watched.
        """
        while True:
            # Before the question whether it is ready: another server may answer on the port that this one did not get.
            if self._watched and not (self.pid and self._host.alive(self.pid)):
                raise self.ended()
            if ready():
                return True
            if given_up():
                return False
            self._host.sleep(every)

    def ended(self) -> Ended:
        """Return the error for a process that has ended: its signal or exit code, where we have started it, and its own reason."""
        code = exit_code(self.pid)
        how = "" if code is None else f"{how_it_ended(code, self._host)}: "
        return Ended(f"{self._program} ended during its start: {how}{self.logs.last_words()}")


def how_it_ended(code: int, host: Host) -> str:
    """Return an exit code in words, negative for a signal. A process that is killed cannot say why, so the usual cause is named."""
    try:
        killer = signal.Signals(-code if code < 0 else code - BY_SHELL)
    except ValueError:
        return f"signal {-code}" if code < 0 else f"exit code {code}"
    words = f"killed by {killer.name}" if code < 0 else f"exit code {code}, as after {killer.name}"
    if killer is signal.SIGILL:
        flags = next((line.split() for line in (host.read(CPU, lossy=True) or "").splitlines() if line.startswith("flags")), ["avx"])
        lacks = "" if "avx" in flags else ", which has no AVX"
        return f"{words} (the program was not built for this CPU{lacks}; use another build, or give a virtual machine its host's CPU type)"
    return f"{words} (the kernel's log says whether memory ran out)" if killer is signal.SIGKILL else words


def after(seconds: float, host: Host) -> Callable[[], bool]:
    """For ``Start.wait``: give up so many seconds from now."""
    deadline = host.monotonic() + seconds
    return lambda: host.monotonic() >= deadline


def end(name: str, living: Callable[[], Sequence[int]], host: Host, *gentle: tuple[int, float]) -> None:
    """End processes: each gentle signal has its seconds, then comes SIGKILL. ApplyError when they outlive that too.

    living: those that are left. Whether they are ours is the caller's to know.
    """
    before = ""
    pids: Sequence[int] = ()

    def left() -> Sequence[int]:
        # A search by command line loses a process that is ending, while its ports and locks are still held.
        return living() or [pid for pid in pids if host.alive(pid)]

    for number, seconds in (*gentle, (signal.SIGKILL, KILL_SECONDS)):
        pids = left()
        if not pids:
            return
        now = signal.Signals(number).name
        if before:
            LOG.warning("%s: process %s still runs %s; sending %s", name, _listed(pids), before, now)
        for pid in pids:
            host.kill(pid, number)
        if host.wait(lambda: not left(), seconds, POLL):
            return
        before = f"{seconds:g} s after {now}"
    raise ApplyError(f"{name}: process {_listed(left())} survives SIGKILL: it waits for a device; /proc/<pid>/stack shows for which")


def end_process(name: str, pid: int, host: Host, *gentle: tuple[int, float]) -> None:
    """End one process, as ``end`` does."""
    end(name, lambda: [pid] if host.alive(pid) else [], host, *gentle)


def _listed(pids: Sequence[int]) -> str:
    return ", ".join(map(str, pids))


class Idle:
    """Measures for how long a process has done nothing: a server that saves, or recovers, is waited for as long as it works."""

    def __init__(self, host: Host, every: float = 0.0) -> None:
        """every: seconds between two checks, since each reads /proc."""
        self._host = host
        self._every = every
        self._since = self._looked = host.monotonic()
        self._done: object = None
        self.looks = 0
        """That found no work, since the last one that did."""

    def seconds(self, work: Callable[[], object]) -> float:
        """Return the seconds since the last sign of work. work: what it has done so far, false when that cannot be told."""
        if self._host.monotonic() - self._looked >= self._every:
            done = work()
            self._looked = self._host.monotonic()
            self.looks += 1
            if done and done != self._done:
                self._done = done
                self._since = self._looked
                self.looks = 0
        return self._host.monotonic() - self._since
