"""A process that answers lines with lines, usually through ssh; and those that a command keeps open for its next question."""

from __future__ import annotations

import os
import select
import signal
import subprocess
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from subprocess import PIPE

from osvc_ha.host import Host

CHUNK = 1 << 20
# Of the standard error, only the end explains a failure.
KEPT_BYTES = 4096
# How soon a wait notices an interruption.
EVERY = 0.2
# A node that has rebooted since the last answer would fail a question that a new connection gets through.
IDLE_SECONDS = 15.0


class Channel:
    """Starts the process, in a session of its own, where Ctrl-C does not reach it. OSError if that fails."""

    def __init__(self, argv: Sequence[str]) -> None:
        self.argv = tuple(argv)
        self._unsent = b""
        self._unread = b""
        self._errors = b""
        self._child = subprocess.Popen(argv, stdin=PIPE, stdout=PIPE, stderr=PIPE, start_new_session=True)
        self._open_pipes = [pipe for pipe in (self._child.stdout, self._child.stderr) if pipe]

    @property
    def is_open(self) -> bool:
        """The process still runs."""
        return self._child.poll() is None

    def write(self, text: str) -> None:
        """Send text. If the process has ended, the next wait says so."""
        assert self._child.stdin
        with suppress(BrokenPipeError):
            self._child.stdin.write(text.encode())
            self._child.stdin.flush()

    def queue(self, text: str) -> None:
        """Send text during the next wait, so that a process which reads nothing cannot outlast its time limit."""
        self._unsent += text.encode()

    def await_line(self, mark: str, seconds: float, host: Host) -> str | None:
        """Return the rest of the next line that begins with the mark; None if the process has ended. TimeoutError after that time."""
        give_up = time.monotonic() + seconds
        while True:
            line, is_whole, rest = self._unread.partition(b"\n")
            if is_whole:
                self._unread = rest
                if line.startswith(mark.encode()):
                    return line.decode(errors="replace").removeprefix(mark)
            elif not self._open_pipes:
                return None
            elif time.monotonic() >= give_up:
                raise TimeoutError
            else:
                host.sleep(0)
                self._exchange()

    def _exchange(self) -> None:
        assert self._child.stdin
        sink = self._child.stdin.fileno()
        readable, writable, _ = select.select(self._open_pipes, [sink] if self._unsent else [], [], EVERY)
        if writable:
            try:
                self._unsent = self._unsent[os.write(sink, self._unsent[: select.PIPE_BUF]) :]
            except BrokenPipeError:
                self._unsent = b""
        for pipe in readable:
            chunk = os.read(pipe.fileno(), CHUNK)
            if not chunk:
                self._open_pipes.remove(pipe)
            elif pipe is self._child.stdout:
                self._unread += chunk
            else:
                self._errors = (self._errors + chunk)[-KEPT_BYTES:]

    def await_end(self) -> tuple[int, str]:
        """Return the exit code and the last errors of a process that has closed its output."""
        return self._child.wait(), self._errors.decode(errors="replace")

    def close(self, seconds: float) -> None:
        """End the input, and wait so long for the end of the process."""
        assert self._child.stdin
        # A request that has found no reader is still in the buffer.
        with suppress(BrokenPipeError):
            self._child.stdin.close()
        self._child.stdin = None
        with suppress(subprocess.TimeoutExpired):
            self._child.communicate(timeout=seconds)

    def kill(self) -> None:
        """End the process at once, with what it has started."""
        if self.is_open:
            os.killpg(self._child.pid, signal.SIGKILL)
        self.close(EVERY)


class Pool:
    """Holds the channels that wait for a question. A login and the start of Python cost more than most answers."""

    def __init__(self) -> None:
        self.is_kept = False
        self._lock = threading.Lock()
        self._idle: dict[Channel, float] = {}

    @contextmanager
    def keeping(self) -> Iterator[None]:
        """Keep channels until the body has ended."""
        self.is_kept = True
        try:
            yield
        finally:
            self.is_kept = False
            with self._lock:
                while self._idle:
                    self._idle.popitem()[0].kill()

    def take(self, argv: Sequence[str]) -> Channel:
        """Return a channel that nobody else uses."""
        with self._lock:
            for channel, since in list(reversed(self._idle.items())):
                if not channel.is_open or time.monotonic() > since + IDLE_SECONDS:
                    del self._idle[channel]
                    channel.kill()
                elif channel.argv == tuple(argv):
                    del self._idle[channel]
                    return channel
        return Channel(argv)

    def give_back(self, channel: Channel) -> None:
        """Keep a channel whose process has answered, and waits for more."""
        with self._lock:
            self._idle[channel] = time.monotonic()


POOL = Pool()
