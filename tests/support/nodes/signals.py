"""Signals to the servers of a test."""

import contextlib
import os
import signal
import subprocess
from collections.abc import Iterator

from osvc_ha.lab.process import await_stopped


def send(pid: int, number: int) -> None:
    """Send a signal. After SIGSTOP, return only when the process can no longer answer."""
    os.kill(pid, number)
    if number == signal.SIGSTOP:
        assert await_stopped(pid), f"process {pid} has not stopped"


@contextlib.contextmanager
def started(argv, **options) -> Iterator[subprocess.Popen]:
    """A process that is killed at the end. Popen's own context waits for it, and so turns a failed assertion into a time-out."""
    with subprocess.Popen(argv, **options) as process:
        try:
            yield process
        finally:
            process.kill()
