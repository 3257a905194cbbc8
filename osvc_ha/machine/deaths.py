"""Tells at once when a process of this machine ends, whoever started it.

The kernel reports the end of a process through a pidfd, and until then the waiting thread costs nothing. Where the kernel has no
pidfd, the thread reads /proc five times a second.
"""

from __future__ import annotations

import contextlib
import errno
import os
import select
import threading
import time
from collections.abc import Callable, Collection
lazy import ctypes

from osvc_ha.host import Host
from osvc_ha.machine.processes import age_of, has_ended, identity, started
from osvc_ha.machine.threads import Thread
lazy from osvc_ha.machine.libc import LIBC, check_result

# Waits for one process and signals it, although the kernel uses pids again.
#
# A pidfd guarantees that. Linux before 5.3 and some seccomp filters have none. There the start time in /proc tells the process from a later
# one, and is read right before each signal.

# System calls, with one number on all architectures. Some builds of Python, such as conda-forge's, lack the functions for them.
PIDFD_SEND_SIGNAL = 424
PIDFD_OPEN = 434
END_POLL = 0.005


class Handle:
    """The process that has this pid now. ProcessLookupError when there is none; a zombie still has its pid."""

    def __init__(self, pid: int) -> None:
        self.closed = False
        self._pid = pid
        self._host = Host()
        self._fd = open_pidfd(pid)
        self._started = started(pid, self._host)
        if self._fd is None and not self._started:
            raise ProcessLookupError(errno.ESRCH, os.strerror(errno.ESRCH))

    def wait(self, seconds: float) -> bool:
        """Wait for the end of the process. False when the time is over first."""
        if self.closed:
            return True
        if self._fd is not None:
            poller = select.poll()
            poller.register(self._fd, select.POLLIN)
            return bool(poller.poll(round(seconds * 1000)))
        give_up = time.monotonic() + seconds
        while not has_ended(self._pid, self._started, self._host):
            if time.monotonic() >= give_up:
                return False
            time.sleep(END_POLL)
        return True

    def send(self, number: int) -> None:
        """Send a signal, unless the process has ended."""
        if self.wait(0.0):
            return
        with contextlib.suppress(ProcessLookupError):
            if self._fd is not None:
                _call_kernel(PIDFD_SEND_SIGNAL, self._fd, number, 0, 0)
            else:
                os.kill(self._pid, number)

    def close(self) -> None:
        """From now on the process counts as ended."""
        if self._fd is not None and not self.closed:
            os.close(self._fd)
        self.closed = True


def open_pidfd(pid: int) -> int | None:
    """Return None when the process has ended, and where there is no pidfd."""
    try:
        return _call_kernel(PIDFD_OPEN, pid, 0)
    except OSError:
        return None


def _call_kernel(*arguments: int) -> int:
    return check_result(LIBC.syscall(*map(ctypes.c_long, arguments)))


POLL = 0.2
# Seconds by which the age of a process may be wrong: /proc counts in hundredths.
TICK = 0.02
# Who asked for the watch, and the pid.
Named = tuple[str, int]


class Deaths:
    """Watches processes, and calls ``died`` once for each that ends, with its owner and its pid. ``died`` must return soon.

    A process is watched until it ends, even if later checks do not name it: a server that hangs tells nobody its pid, and may still die.
    """

    def __init__(self, died: Callable[[str, int], None], host: Host) -> None:
        self._died = died
        self._host = host
        self._lock = threading.Lock()
        # The pidfd, or None, and the identity of each process.
        self._watched: dict[Named, tuple[int | None, str]] = {}
        # Reported already. A check that began before the death still names them.
        self._ended: set[Named] = set()
        self._woken, self._waker = os.pipe()
        self._thread = Thread(target=self._run, name="deaths", daemon=True)

    def __enter__(self) -> Deaths:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        os.close(self._waker)
        self._thread.join()
        os.close(self._woken)

    def watch(self, owner: str, pids: Collection[int], looked_at: float) -> bool:
        """Watch the processes that a check has named. One that has ended already is reported at once. False: check again.

        looked_at: when that check began (time.monotonic). The kernel uses pids again, so a process that is younger than the check may be
        another one. It is not watched before a later check names it, too.
        """
        named = {(owner, pid) for pid in pids if pid > 0}
        ended = set()
        doubted = False
        with self._lock:
            self._ended -= {process for process in self._ended if process[0] == owner and process not in named}
            unknown = named - set(self._watched)
            for item in unknown:
                handle = open_pidfd(item[1])
                # Read after the pidfd was opened: if this is the right process, so is the one of the pidfd.
                was = identity(item[1], self._host)
                younger = age_of(item[1], self._host) + TICK < time.monotonic() - looked_at
                if was and not younger:
                    self._watched[item] = handle, was
                    continue
                if handle is not None:
                    os.close(handle)
                doubted = doubted or bool(was)
                ended |= set() if was else {item}
            new = ended - self._ended
            self._ended = (self._ended | ended) - set(self._watched)
        if unknown:
            os.write(self._waker, b"w")
        for _, pid in new:
            self._died(owner, pid)
        return not doubted

    def _run(self) -> None:
        while True:
            with self._lock:
                watched = dict(self._watched)
            poller = select.poll()
            for number in (self._woken, *(handle for handle, _ in watched.values() if handle is not None)):
                poller.register(number, select.POLLIN)
            blind = any(handle is None for handle, _ in watched.values())
            ready = {number for number, _ in poller.poll(POLL * 1000 if blind else None)}
            if self._woken in ready and not os.read(self._woken, 4096):
                break
            self._report({process for process, (handle, was) in watched.items() if self._is_over(process[1], handle, was, ready)})
        for handle, _ in self._watched.values():
            if handle is not None:
                os.close(handle)

    def _is_over(self, pid: int, handle: int | None, was: str, ready: set[int]) -> bool:
        return handle in ready if handle is not None else has_ended(pid, was, self._host)

    def _report(self, ended: set[Named]) -> None:
        with self._lock:
            for process in ended:
                handle, _ = self._watched.pop(process)
                if handle is not None:
                    os.close(handle)
            self._ended |= ended
        for owner, pid in ended:
            self._died(owner, pid)
