"""One process of a drill. A signal never reaches another process that has got the same pid later."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.deaths import Handle
from osvc_ha.machine.processes import command_line
from osvc_ha.planner.errors import ApplyError


class Process:
    """A running program: a child, or a daemon that was found by its pid file.

    Pause, resume and kill act on its whole process group if it leads one. Otherwise HAProxy's workers would continue during a pause.
    """

    def __init__(self, name: str, pid: int, log: Path | None = None, child: subprocess.Popen[bytes] | None = None) -> None:
        self.name = name
        self.pid = pid
        self.log = log
        self._child = child
        self._handle = Handle(pid)

    @classmethod
    def start(
        cls, name: str, argv: Sequence[str], log: Path, directory: Path, env: Mapping[str, str] | None = None, held: bool = False
    ) -> Process:
        """Start a program in a session of its own, so that the terminal's Ctrl-C reaches us and not it. See ``Run.start``."""
        try:
            with open(log, "ab") as sink:
                child = subprocess.Popen(
                    list(argv),
                    stdin=subprocess.PIPE if held else subprocess.DEVNULL,
                    stdout=sink,
                    stderr=sink,
                    cwd=directory,
                    env=env,
                    start_new_session=True,
                )
        except OSError as error:
            raise ApplyError(f"{name}: {argv[0]}: {error.strerror}; install it or name its path") from error
        return cls(name, child.pid, log, child)

    @classmethod
    def of_pidfile(cls, name: str, pidfile: Path) -> Process | None:
        """Return the living process in a pid file; None if there is none."""
        try:
            found = cls(name, int(pidfile.read_text().split()[0]))
        except OSError, ValueError, IndexError:
            return None
        if found.alive:
            return found
        found.close()
        return None

    @property
    def alive(self) -> bool:
        """Is it running? A zombie is not."""
        return not self.wait(0.0)

    @property
    def returncode(self) -> int:
        """The exit code of a child of ours, minus the signal that ended it; 0 for an adopted daemon, whose parent is another.

        ApplyError while it runs.
        """
        if self._child is None:
            return 0
        if self._child.returncode is not None:
            return self._child.returncode
        # WNOWAIT: do not reap the process here, see _signal.
        ended = os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
        if ended is None:
            raise ApplyError(f"{self.name}: still running, so it has no exit code yet")
        return ended.si_status if ended.si_code == os.CLD_EXITED else -ended.si_status

    def wait(self, seconds: float) -> bool:
        """Wait for its end. False when the time is over first."""
        return self._handle.wait(seconds)

    def await_ready(self, condition: Callable[[], bool], seconds: float = 10.0) -> Process:
        """Wait until it is ready. ApplyError with the end of its log when it dies or takes too long."""
        give_up = time.monotonic() + seconds
        while not condition():
            if not self.alive:
                raise ApplyError(f"{self.name}: ended immediately: {self.words()}")
            if time.monotonic() >= give_up:
                raise ApplyError(f"{self.name}: not ready within {seconds:g} s: {self.words()}")
            time.sleep(0.01)
        return self

    def words(self) -> str:
        """Return the end of its log, as one line."""
        try:
            text = self.log.read_text(errors="replace") if self.log else ""
        except OSError:
            text = ""
        return " | ".join(text.strip().splitlines()[-3:])[-500:]

    def pause(self) -> None:
        """Send SIGSTOP: its sockets stay open and answer nothing. Returns when it has stopped."""
        self._signal(signal.SIGSTOP)
        if self.alive:
            await_stopped(self.pid)

    def resume(self) -> None:
        """Send SIGCONT."""
        self._signal(signal.SIGCONT)

    def kill(self) -> None:
        """Send SIGKILL, as a crash; returns when it is gone. What is left of its group goes with it."""
        self._signal(signal.SIGKILL)
        self.wait(5.0)

    def terminate(self, seconds: float = 5.0) -> None:
        """Send SIGTERM, and after the deadline SIGKILL; returns when it is gone. Works on a paused process."""
        self.ask_to_end()
        self.wait(seconds)
        self.kill()

    def ask_to_end(self) -> None:
        """Send SIGTERM to the leader only, without waiting. The leader ends its children in the right order."""
        self._handle.send(signal.SIGTERM)
        # Resume after SIGTERM, so that a paused server ends at once.
        self.resume()

    def release(self) -> None:
        """Close the standard input of a program started with ``held``."""
        if self._child is not None and self._child.stdin is not None:
            self._child.stdin.close()

    def close(self) -> None:
        """Forget a process that has ended: reap it when it is ours."""
        if self.alive:
            return
        if self._child is not None:
            self.release()
            self._child.wait()
        self._handle.close()

    def _signal(self, number: signal.Signals) -> None:
        # An unreaped child keeps its group number reserved; a dead daemon does not.
        if self._handle.closed or (self._child is None and not self.alive):
            return
        with contextlib.suppress(ProcessLookupError):
            if self._child is not None or os.getpgid(self.pid) == self.pid:
                os.killpg(self.pid, number)
            else:
                self._handle.send(number)


def await_stopped(pid: int, seconds: float = 10.0) -> bool:
    """Wait until no thread of a process runs after SIGSTOP. False when one still does after ``seconds``.

    One thread takes the signal and stops the others. While that thread waits for a CPU or a disk, the others go on answering.
    """
    give_up = time.monotonic() + seconds
    while any(state not in "TtZX" for state in _thread_states(pid)):
        if time.monotonic() >= give_up:
            return False
        time.sleep(0.001)
    return True


def _thread_states(pid: int) -> list[str]:
    states = []
    # The process or one of its threads may end meanwhile.
    with contextlib.suppress(OSError):
        for thread in os.listdir(f"/proc/{pid}/task"):
            with contextlib.suppress(OSError):
                states.append(Path(f"/proc/{pid}/task/{thread}/stat").read_text().rpartition(")")[2].split()[0])
    return states


def residents(directory: Path) -> list[int]:
    """Return the processes that belong to a directory: started in it, or with its name in their command line.

    For root, also those of other accounts.
    Processes with a terminal are left out: a person may be reading the logs there.
    """
    return sorted(pid for pid in map(int, filter(str.isdigit, os.listdir("/proc"))) if pid != os.getpid() and _lives(pid, str(directory)))


def kill_residents(directory: Path, seconds: float = 10.0) -> list[int]:
    """Send SIGKILL to the processes of a directory, and wait until their ports and files are free. Returns the survivors."""
    host = Host()
    left = residents(directory)
    # The deadline starts after the first search, which may take as long on a busy machine.
    give_up = time.monotonic() + seconds
    while left and time.monotonic() < give_up:
        for pid in left:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.kill(pid, signal.SIGKILL)
        time.sleep(0.02)
        # A process may have forked. A killed one has no directory any more, but a thread that waits for the disk keeps its ports.
        left = sorted({*residents(directory), *filter(host.alive, left)})
    return left


def _lives(pid: int, directory: str) -> bool:
    try:
        if os.geteuid() not in (0, os.stat(f"/proc/{pid}").st_uid):
            return False
        if Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[4] != "0":
            return False
        words = command_line(pid, Host())
        # A zombie has no working directory, so it is left out.
        home = os.readlink(f"/proc/{pid}/cwd")
    except OSError:
        return False
    return home == directory or home.startswith(directory + "/") or any(directory in word for word in words)
