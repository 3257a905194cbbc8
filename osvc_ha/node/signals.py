"""The signals of a node process. SIGHUP asks for a check; SIGTERM and SIGINT end it."""

from __future__ import annotations

import signal
import socket


class Signals:
    """Receives the signals on the socket ``source``.

    Python runs a handler in the main thread, which does not wake when another thread has got the signal.
    """

    def __init__(self) -> None:
        self.source, self._sink = socket.socketpair()
        self._sink.setblocking(False)
        signal.set_wakeup_fd(self._sink.fileno())
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(number, lambda *_: None)

    def await_signal(self) -> int:
        """Return the number of the next signal."""
        return self.source.recv(1)[0]
