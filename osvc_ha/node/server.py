"""The socket of the node process. Each call runs in a thread of its own; agents/jobs/calls.py has the protocol."""

from __future__ import annotations

import logging
import os
import socket
import struct
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import NamedTuple

from osvc_ha.agents.jobs import calls
from osvc_ha.machine.output import clean
from osvc_ha.node.hosts import Abandoned, CallHost

LOG = logging.getLogger("osvc_ha.node.server")
BACKLOG = 512
ALIVE_EVERY = 1.0
LARGEST_CALL = 4 * 1024 * 1024
CREDENTIALS = struct.Struct("3i")


class Call(NamedTuple):
    """Holds one command as its caller has it. text: its standard input. parent: the pid of the caller's parent."""

    words: tuple[str, ...]
    text: str
    environ: Mapping[str, str]
    parent: int


class Task(NamedTuple):
    """Holds how a call is answered. run: returns the exit code, or None if the caller has to run the command itself.

    seconds: after that long, each wait of the task fails. late: answers in place of a task that has not ended ``grace`` seconds later.
    """

    run: Callable[[CallHost, Output], int | None]
    seconds: float
    grace: float
    late: Callable[[Output], int]


class Output:
    """Sends lines to the caller, from any thread. A caller that is gone is no error."""

    def __init__(self, peer: socket.socket) -> None:
        self.is_lost = False
        self._peer = peer
        self._lock = threading.Lock()

    def print_out(self, text: str) -> None:
        """Send text for the caller's standard output."""
        self.send(calls.OUTPUT, clean(text))

    def print_error(self, text: str) -> None:
        """Send text for the caller's standard error."""
        self.send(calls.ERROR, clean(text))

    def send(self, kind: str, text: str = "") -> None:
        """Send lines of one kind, as they are."""
        lines = "".join(f"{kind}{line}\n" for line in text.split("\n"))
        try:
            with self._lock:
                self._peer.sendall(lines.encode(errors="replace"))
        except OSError:
            self.is_lost = True


def listen() -> socket.socket:
    """Return the listening socket, which only our own account may use. The caller holds the lock of the node process."""
    with suppress(FileNotFoundError):
        os.unlink(calls.SOCKET)
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    os.fchmod(listener.fileno(), 0o600)
    listener.bind(calls.SOCKET)
    listener.listen(BACKLOG)
    return listener


class Server:
    """Answers calls. plan_task: returns None for a command that the caller has to run itself."""

    def __init__(self, plan_task: Callable[[Call], Task | None]) -> None:
        self._plan_task = plan_task
        self._greeting = f"{calls.PROTOCOL} {calls.read_stamp()}\n".encode()

    def accept_call(self, listener: socket.socket) -> None:
        """Begin to answer the next caller."""
        peer, _ = listener.accept()
        threading.Thread(target=self._answer, args=(peer,), name="call", daemon=True).start()

    def _answer(self, peer: socket.socket) -> None:
        with peer, suppress(OSError):
            _, user, _ = CREDENTIALS.unpack(peer.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, CREDENTIALS.size))
            if user != os.geteuid():
                LOG.warning("a call of user %d is refused", user)
                return
            peer.settimeout(calls.SILENCE_SECONDS)
            peer.sendall(self._greeting)
            with peer.makefile("rb") as source:
                call = parse_call(source.read(LARGEST_CALL))
            if call:
                self._supervise(call, Output(peer))

    def _supervise(self, call: Call, output: Output) -> None:
        """Keep the caller from giving up while its task works, and the task from working after its caller has gone."""
        task = self._plan_task(call)
        if task is None:
            return
        host = CallHost(task.seconds, call.environ, call.parent)
        until = time.monotonic() + task.seconds + task.grace
        worker = threading.Thread(target=_run_task, args=(task, host, output), name=" ".join(call.words[:3]), daemon=True)
        worker.start()
        worker.join(ALIVE_EVERY)
        while worker.is_alive() and not output.is_lost and time.monotonic() < until:
            output.send(calls.ALIVE)
            worker.join(ALIVE_EVERY)
        if worker.is_alive():
            host.abandon()
            output.send(calls.EXIT, str(task.late(output)))


def _run_task(task: Task, host: CallHost, output: Output) -> None:
    """After an unexpected error the caller gets no exit code. It then runs the command itself, and shows what is wrong."""
    try:
        code = task.run(host, output)
    except Abandoned:
        return
    except Exception:
        LOG.exception("internal error in a call")
        return
    if code is not None:
        output.send(calls.EXIT, str(code))


def parse_call(request: bytes) -> Call | None:
    """Return the call in a request; None for anything else, such as the empty request of somebody who only wanted the greeting."""
    try:
        parent, text, count, *rest = os.fsdecode(request).split("\0")
        words = rest[: int(count)]
        variables = rest[int(count) :]
        pairs = (variable.partition("=") for variable in variables)
        # The search path of agent 2.1 would hide the packages of the programs that a driver runs.
        environ = {name: value for name, _, value in pairs if not name.startswith("PYTHON")}
        return Call(tuple(words), text, environ, int(parent)) if words else None
    except ValueError:
        return None
