"""Signals to the servers of a test."""

import os
import signal

from osvc_ha.drill.process import await_stopped


def send(pid: int, number: int) -> None:
    """Send a signal. After SIGSTOP, return only when the process can no longer answer."""
    os.kill(pid, number)
    if number == signal.SIGSTOP:
        assert await_stopped(pid), f"process {pid} has not stopped"
