"""The sources of wake-ups. Each only means "check again"."""

from __future__ import annotations

import contextlib
import os
import select
import socket
import stat
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

from osvc_ha.planner.errors import ConfigError

MOST_WAKEUPS = 1000
Wake = Callable[[], None]


@contextlib.contextmanager
def follow_file(path: Path | None, wake: Wake, every: float) -> Iterator[None]:
    """While the context lasts, wake whenever the file is replaced. Does nothing without a path.

    The file is polled, which works on every file system. A missed change is seen at the next check.
    """
    if path is None:
        yield
        return
    ended = threading.Event()
    before = _mark(path)

    def look() -> None:
        last = before
        while not ended.wait(every):
            now = _mark(path)
            if now != last:
                last = now
                wake()

    thread = threading.Thread(target=look, name=f"follow {path}", daemon=True)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def _mark(path: Path) -> tuple[int, int, int] | None:
    try:
        found = path.stat()
    except OSError:
        return None
    return found.st_ino, found.st_mtime_ns, found.st_size


@contextlib.contextmanager
def follow_wakeups(path: Path | None, wake: Wake) -> Iterator[None]:
    """Listen on a unix datagram socket with mode 0600. Every datagram wakes; its content is ignored. Does nothing without a path.

    The socket of a dead follower is replaced. ConfigError when another follower listens there, or the socket cannot be created.
    """
    if path is None:
        yield
        return
    try:
        ear = _listen(path)
    except OSError as error:
        raise ConfigError(f"{path}: cannot listen for wake-ups: {error.strerror or error}; choose another path with --poke") from error
    ours = path.stat().st_ino
    ended, end = socket.socketpair()
    thread = threading.Thread(target=_hear, args=(ear, ended, wake), name=f"poke {path}", daemon=True)
    thread.start()
    try:
        yield
    finally:
        end.close()
        thread.join()
        ear.close()
        ended.close()
        with contextlib.suppress(OSError):
            if path.stat().st_ino == ours:
                path.unlink()


def poke(path: Path) -> None:
    """Make the watcher at this socket check again. It is no error if it is gone or busy: then it checks anyway."""
    with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as mouth:
        mouth.setblocking(False)
        mouth.sendto(b"look", str(path))


def _listen(path: Path) -> socket.socket:
    path.parent.mkdir(parents=True, exist_ok=True)
    _clear(path)
    ear = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    try:
        # Before bind: Linux gives the socket file this mode, so it is never open to others.
        os.fchmod(ear.fileno(), 0o600)
        ear.bind(str(path))
    except OSError:
        ear.close()
        raise
    ear.setblocking(False)
    return ear


def _clear(path: Path) -> None:
    """Remove the socket of a dead watcher. ConfigError for anything else."""
    try:
        mode = path.lstat().st_mode
    except FileNotFoundError:
        return
    if not stat.S_ISSOCK(mode):
        raise ConfigError(f"{path}: not a socket; choose another path with --poke")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect(str(path))
        except ConnectionRefusedError:
            path.unlink()
            return
    raise ConfigError(f"{path}: another follower listens there; stop it, or choose another path with --poke")


def _hear(ear: socket.socket, ended: socket.socket, wake: Wake) -> None:
    poller = select.poll()
    poller.register(ear, select.POLLIN)
    poller.register(ended, select.POLLIN)
    while True:
        ready = {number for number, _ in poller.poll()}
        if ended.fileno() in ready:
            return
        # Limited, so that constant messages cannot delay the wake-up for ever.
        with contextlib.suppress(BlockingIOError):
            for _ in range(MOST_WAKEUPS):
                ear.recv(1)
        wake()
