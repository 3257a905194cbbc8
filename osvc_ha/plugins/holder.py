"""A change, such as a stop or a drill's fault, that a process of its own on the node makes and undoes.

That process answers the first line of its input when it is ready, makes the change at the second, and undoes it at the third, or when the
input ends. So the change is undone also when the caller is killed, or its connection breaks.
"""

from __future__ import annotations

import os
import select
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from typing import Optional

from osvc_ha.planner.errors import ApplyError, ConfigError, UnsafePlan
from osvc_ha.plugins.target import OM_SECONDS, Target

# A process of osvc-ha on another node, which answers each line with one line. It ends when its input does.

# ssh and login scripts print lines, too.
MARK = b"drill:"


def send_answer(text: str = "") -> None:
    """Answer, in that process. The caller may be gone."""
    with suppress(OSError), open(sys.stdout.fileno(), "wb", closefd=False) as out:
        out.write(MARK + text.encode() + b"\n")


class Remote:
    """The caller's side. words: the command of that process."""

    def __init__(self, target: Target, node: str, words: Sequence[str]) -> None:
        argv = target.command(node, words)
        pipe = subprocess.PIPE
        self._node = node
        self._child = subprocess.Popen(argv, 0, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, start_new_session=True)

    def ask(self, line: str, seconds: float) -> str:
        """Raise ApplyError with what it says instead of an answer."""
        assert self._child.stdin and self._child.stdout
        with suppress(BrokenPipeError):
            self._child.stdin.write(f"{line}\n".encode())
        said = b"\n"
        out = self._child.stdout.fileno()
        while select.select([out], [], [], seconds)[0] and (more := os.read(out, 1 << 20)):
            said += more
            text, whole, _ = said.partition(b"\n" + MARK)[2].partition(b"\n")
            if whole:
                return text.decode()
        last = said.decode(errors="replace").strip().rpartition("\n")[2].removeprefix("osvc-ha: ")
        raise ApplyError(f"{self._node}: {last or 'no answer; see --via'}")

    def close(self, seconds: float) -> None:
        """End its input, and wait so long. It is never killed, for it may still have a fault to undo."""
        with suppress(subprocess.TimeoutExpired):
            self._child.communicate(timeout=seconds)


END_SECONDS = 15.0


def hold_change(
    target: Target, node: str, seconds: int, make: Callable[[ExitStack], None], tidy: Optional[Callable[[], bool]] = None
) -> None:
    """Be that process. make: makes the change, and registers how it is undone. tidy: is repeated at the end until it succeeds."""
    if (local := target.read().local) != node:
        raise ConfigError(f"--via leads to {local} instead; it needs {{node}}")
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        # Not SIG_IGN, which the servers that it starts would inherit.
        signal.signal(number, lambda *_: None)
    with ExitStack() as undo:
        try:
            # A lock that needs no disk, and leaves no file.
            undo.enter_context(socket.socket(socket.AF_UNIX)).bind(f"\0osvc_ha drill {target.read().node(node).address}"[:100])
        except OSError as error:
            raise UnsafePlan("another drill runs on this node, or a restart; wait for its end") from error
        if tidy:
            undo.callback(target.host.wait, tidy, seconds, 0.5)
        if _await_line(seconds) and _exchange_lines(seconds):
            with ExitStack() as made:
                make(made)
                _exchange_lines(2 * seconds)
            # A drill still has to read its numbers.
            _exchange_lines(4 * seconds)


def _exchange_lines(seconds: float) -> bool:
    send_answer()
    return _await_line(seconds)


def _await_line(seconds: float) -> bool:
    return bool(select.select([sys.stdin], [], [], seconds)[0] and os.read(sys.stdin.fileno(), 1))


@contextmanager
def start_holder(target: Target, node: str, words: Sequence[str]) -> Iterator[Callable[[], object]]:
    """Start that process. The first call of the result makes the change, and the second undoes it. So does the end of the context."""
    remote = Remote(target, node, words)
    try:
        remote.ask("", OM_SECONDS)
        yield lambda: remote.ask("", OM_SECONDS)
    finally:
        remote.close(END_SECONDS)
