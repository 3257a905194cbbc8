"""Runs real servers for demos, drills and tests, and removes everything afterwards.

``Reserved`` holds addresses and ports that no parallel run uses. ``Run`` holds a directory with its processes, and ends them however the
run ends: normally, by an exception, Ctrl-C, SIGTERM, or a closed terminal. Only kill -9 of the run leaves servers behind, but no load.
"""

from __future__ import annotations

import contextlib
import resource
import shutil
import signal
import socket
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from types import FrameType
from typing import Any

from osvc_ha.planner.errors import ApplyError

from .process import Process, kill_residents

END_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
# Below the kernel's ephemeral range (32768-60999): a client's own port cannot take a server's.
GUARD_PORT = 20999
FIRST_PORT = 21000
LAST_PORT = 32000
# Loopback networks tried, in order, after the preferred one.
NETWORKS = tuple(f"127.0.{third}" for third in range(100, 200))
# Each network looks for its ports from another one on, so that the first block is usually free.
PORTS_APART = 48
# So many ports share one guard.
PORTS_A_GUARD = 8
END_SECONDS = 2.0
# A wait rests so many times as long as its condition has used the CPU, up to so many seconds.
REST = 4
LONGEST_REST = 1.0


class Reserved:
    """Loopback addresses and a block of free ports, reserved until closed.

    addresses: as many as asked, such as 127.0.100.1, .2, .3. ports: consecutive, free on every address, and in no other reservation.
    """

    def __init__(self, addresses: tuple[str, ...], ports: tuple[int, ...], *guards: socket.socket) -> None:
        self.addresses = addresses
        self.ports = ports
        self._guards = guards

    def close(self) -> None:
        """Release the reservation."""
        for guard in self._guards:
            guard.close()

    def __enter__(self) -> Reserved:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()


def reserve(addresses: int = 3, ports: int = 16, prefer: str = "") -> Reserved:
    """Reserve loopback addresses and a block of ports. ``prefer``: a network such as ``127.0.1``, taken if it is free.

    The reservation is a bound socket, so the kernel ends it with this process, however that ends.
    ApplyError when every network is taken.
    """
    for network in ((prefer,) if prefer else ()) + NETWORKS:
        guard = _bind(f"{network}.1", GUARD_PORT)
        if guard is None:
            continue
        names = tuple(f"{network}.{last}" for last in range(1, addresses + 1))
        for block in _list_blocks(ports, FIRST_PORT + PORTS_APART * int(network.rpartition(".")[2])):
            guards = _guard_ports(block) if all(map(_is_free, block)) else None
            if guards is not None:
                return Reserved(names, block, guard, *guards)
        guard.close()
    raise ApplyError(f"no free loopback network from {NETWORKS[0]}.1 to {NETWORKS[-1]}.1 (guard port {GUARD_PORT}); end another run first")


def _list_blocks(count: int, own: int) -> Iterator[tuple[int, ...]]:
    for first in (*range(own, LAST_PORT - count, count), *range(FIRST_PORT, min(own, LAST_PORT - count), count)):
        yield tuple(range(first, first + count))


def _guard_ports(ports: Sequence[int]) -> list[socket.socket] | None:
    """Keep other reservations from these ports, for a server may listen on every address. None if one has some of them."""
    guards: list[socket.socket] = []
    with contextlib.ExitStack() as opened:
        for group in {port // PORTS_A_GUARD for port in ports}:
            guards.append(opened.enter_context(socket.socket(socket.AF_UNIX)))
            try:
                guards[-1].bind(f"\0osvc_ha-lab-ports-{group}")
            except OSError:
                return None
        opened.pop_all()
    return guards


def _is_free(port: int) -> bool:
    """On every address, because a replica that a killed run has left elsewhere would connect to a new server on this port."""
    probe = _bind("", port)
    if probe is not None:
        probe.close()
    return probe is not None


def _bind(address: str, port: int) -> socket.socket | None:
    probe = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
    try:
        probe.bind((address, port))
    except OSError:
        probe.close()
        return None
    return probe


def listening(address: str, port: int) -> bool:
    """Does a program accept connections there?"""
    with contextlib.suppress(OSError), socket.create_connection((address, port), 0.5):
        return True
    return False


class Run:
    """The processes of one drill, and their directory. A context manager; use it in the main thread.

    directory: temporary, the working directory of every process, removed at the end together with
    whatever was started in it by anybody (a driver, a server that forked itself).
    """

    def __init__(self, prefix: str = "osvc_ha-") -> None:
        self._prefix = prefix
        self._processes: list[Process] = []
        self._pidfiles: list[Path] = []
        self._handlers: dict[signal.Signals, Any] = {}
        self._ignore_until = 0.0
        self.directory = Path()

    def __enter__(self) -> Run:
        self.directory = Path(tempfile.mkdtemp(prefix=self._prefix)).resolve()
        if threading.current_thread() is threading.main_thread():
            for number in END_SIGNALS:
                # Respect nohup, which ignores SIGHUP. An ignored SIGINT only means that a shell started us in the background.
                if number != signal.SIGHUP or signal.getsignal(number) is not signal.SIG_IGN:
                    self._handlers[number] = signal.signal(number, self._end)
        return self

    def __exit__(self, *error: object) -> None:
        with self._uninterrupted():
            left = self._end_all()
        if left:
            raise ApplyError(f"processes {', '.join(map(str, left))} of {self.directory} survived SIGKILL; the directory is kept")

    def _end(self, number: int, frame: FrameType | None) -> None:
        # A parent may follow Ctrl-C with SIGTERM at once. A second exception on the way to the clean-up would skip the clean-up.
        if time.monotonic() >= self._ignore_until:
            self._ignore_until = time.monotonic() + END_SECONDS
            raise KeyboardInterrupt if number == signal.SIGINT else SystemExit(128 + number)

    @contextlib.contextmanager
    def _uninterrupted(self) -> Iterator[None]:
        # A second Ctrl-C must not interrupt the clean-up.
        for number in self._handlers:
            signal.signal(number, signal.SIG_IGN)
        try:
            yield
        finally:
            for number, handler in self._handlers.items():
                signal.signal(number, handler)

    def start(
        self,
        name: str,
        argv: Sequence[str],
        *,
        env: Mapping[str, str] | None = None,
        pidfile: Path | None = None,
        held: bool = False,
    ) -> Process:
        """Start a program; its output goes to ``<directory>/<name>.log``. ApplyError when it cannot be started.

        pidfile: the program forks itself and writes its pid there; whoever it names at the end is ended too.
        held: it reads its standard input and ends when that does (``Process.release``, or our death).
        """
        if pidfile is not None:
            self._pidfiles.append(pidfile)
        log = self.directory / f"{name.replace(' ', '-').replace('/', '-')}.log"
        process = Process.start(name, argv, log, self.directory, env, held)
        self._processes.append(process)
        return process

    def adopt(self, name: str, pidfile: Path) -> Process:
        """Take over a running daemon. ApplyError when the file names no living process."""
        if pidfile not in self._pidfiles:
            self._pidfiles.append(pidfile)
        process = Process.of_pidfile(name, pidfile)
        if process is None:
            raise ApplyError(f"{name}: {pidfile} names no living process; start it first")
        self._processes.append(process)
        return process

    def _end_all(self) -> list[int]:
        for pidfile in self._pidfiles:
            late = Process.of_pidfile(str(pidfile), pidfile)
            if late is not None:
                self._processes.append(late)
        for process in self._processes:
            process.ask_to_end()
        give_up = time.monotonic() + END_SECONDS
        for process in self._processes:
            process.wait(max(0.0, give_up - time.monotonic()))
            process.kill()
            process.close()
        left = kill_residents(self.directory)
        if not left:
            shutil.rmtree(self.directory, ignore_errors=True)
        return left


def wait_until(what: str, condition: Callable[[], bool], seconds: float = 10.0, every: float = 0.02) -> float:
    """Wait until the condition is true, and return the seconds. ApplyError names what did not happen.

    A costly condition is asked less often than ``every``, because the servers need the CPU to make it true.
    """
    began = time.monotonic()
    used = _cpu_seconds()
    while not condition():
        if time.monotonic() - began >= seconds:
            raise ApplyError(f"timed out after {seconds:g} s: {what}")
        time.sleep(max(every, min(REST * (_cpu_seconds() - used), LONGEST_REST)))
        used = _cpu_seconds()
    return time.monotonic() - began


def _cpu_seconds() -> float:
    """Of this process, and of its children that have ended."""
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.process_time() + children.ru_utime + children.ru_stime
