"""Has the node process run a driver's command, which spares the caller the import of the driver.

Every status check loads this module, in agent 2.1's own Python too. So it imports only what the interpreter has loaded already.

The node process greets with ``PROTOCOL STAMP``. The caller then sends its fields, separated by NUL, and closes its side. Each line of the
answer begins with its kind. A caller that gets no exit code runs the command itself, which every driver allows.
"""

import _socket
import os
import sys

import osvc_ha

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

DIRECTORY = "/run/osvc_ha/node"
SOCKET = f"{DIRECTORY}/node.sock"
PROTOCOL = "osvc-ha-node-1"
OUTPUT = "1"
ERROR = "2"
ALIVE = "."
EXIT = "="
# The node process sends a line each second while it works. After this long without one, it hangs.
SILENCE_SECONDS = 10.0
# A check that waits longer for the greeting has saved nothing.
GREETING_SECONDS = 3.0
# What changes nothing, and so may still run in the node process after its caller has given up.
QUESTIONS = frozenset(("status", "info", "check", "provisioned"))
BUSY_WAITS = 3
SIGKILL = 9


def read_stamp() -> str:
    """Return what tells this installation of osvc_ha from an earlier or later one."""
    found = os.stat(osvc_ha.__file__)
    return f"{found.st_ino}.{found.st_mtime_ns}"


class Connection:
    """One call. OSError when no node process listens, and socket.timeout when it is silent."""

    def __init__(self) -> None:
        self._socket = _socket.socket(_socket.AF_UNIX, _socket.SOCK_STREAM)
        self._lines = self._read_lines()
        self._socket.settimeout(GREETING_SECONDS)
        try:
            self._socket.connect(SOCKET)
        except OSError:
            self.close()
            raise

    def read_pid(self) -> int:
        """Return the pid of the node process, by the kernel's word."""
        return int.from_bytes(self._socket.getsockopt(_socket.SOL_SOCKET, _socket.SO_PEERCRED, 12)[:4], sys.byteorder)

    def read_greeting(self, seconds: float) -> str:
        """Return the stamp of the node process; "" if it has ended, or speaks another protocol."""
        self._socket.settimeout(seconds)
        protocol, _, stamp = next(self._lines, "").partition(" ")
        return stamp if protocol == PROTOCOL else ""

    def ask(self, words: "Sequence[str]", text: str, environ: "Mapping[str, str]", write: "Callable[[str, str], object]") -> "int | None":
        """Send a command, and pass each line of its output to ``write``. Returns its exit code; None if it has not run to its end."""
        variables = [f"{name}={value}" for name, value in environ.items()]
        self._socket.settimeout(SILENCE_SECONDS)
        self._socket.sendall(os.fsencode("\0".join((str(os.getppid()), text, str(len(words)), *words, *variables))))
        self._socket.shutdown(_socket.SHUT_WR)
        for line in self._lines:
            if line[:1] == EXIT:
                return int(line[1:])
            if line[:1] != ALIVE:
                write(line[:1], line[1:])
        return None

    def close(self) -> None:
        """End the call. The node process interrupts a command that still runs."""
        self._socket.close()

    def _read_lines(self) -> "Iterator[str]":
        rest = b""
        while chunk := self._receive():
            *lines, rest = (rest + chunk).split(b"\n")
            yield from map(os.fsdecode, lines)

    def _receive(self) -> bytes:
        """Return the next bytes.

        A process that takes CPU is busy, and gets more time. To replace it, or to do its work again, would add to that load.
        """
        work = None
        for _ in range(BUSY_WAITS):
            try:
                return self._socket.recv(65536)
            except _socket.timeout:
                before = work
                work = _read_work(self.read_pid())
                if work is None or work == before:
                    raise
        return self._socket.recv(65536)


def _read_work(pid: int) -> "list[bytes] | None":
    """Return the ticks of CPU that a process has taken; None for one that is stopped, or has ended."""
    try:
        with open(f"/proc/{pid}/stat", "rb") as source:
            fields = source.read().rpartition(b")")[2].split()
    except OSError:
        return None
    return None if fields[0] in b"TtZ" else fields[11:13]


def call_node(words: "Sequence[str]", text: str, write: "Callable[[str, str], object]") -> "int | None":
    """Return the exit code of a command that the node process has run; None if the caller has to run it. text: its standard input."""
    try:
        connection = Connection()
    except OSError:
        return None
    is_question = words[0] == "resource" and not QUESTIONS.isdisjoint(words[2:3])
    try:
        if connection.read_greeting(GREETING_SECONDS if is_question else SILENCE_SECONDS) == read_stamp():
            return connection.ask(words, text, os.environ, write)
    except _socket.timeout:
        if not is_question:
            _kill_node(connection.read_pid())
    except OSError:
        return None
    finally:
        connection.close()
    return None


def _kill_node(pid: int) -> None:
    """Kill the node process.

    A process that hangs could wake up in the middle of a start, after the stop that follows it. Its keeper starts a new one.
    """
    try:
        # The kernel gives 0 for a process of another namespace, and that would name our own group.
        if pid:
            os.kill(pid, SIGKILL)
    except OSError:
        return


def print_line(kind: str, line: str) -> None:
    """Write one line of a command's output to our own stream of that kind."""
    stream = sys.stdout if kind == OUTPUT else sys.stderr
    if stream is not None:
        stream.write(f"{line}\n")
        stream.flush()
