"""The signals of a node process. SIGHUP asks for a check; SIGTERM and SIGINT end it."""

from __future__ import annotations

import signal
import socket


class Signals:
    """Receives the signals on a socket: Python runs a handler in the main thread, which does not wake when another thread has got one."""

    def __init__(self) -> None:
        self._source, self._sink = socket.socketpair()
        self._sink.setblocking(False)
        signal.set_wakeup_fd(self._sink.fileno())
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(number, lambda *_: None)

    def fileno(self) -> int:
        """Return the descriptor that is readable after a signal."""
        return self._source.fileno()

    def await_signal(self) -> int:
        """Return the number of the next signal."""
        return self._source.recv(1)[0]
