"""A process of osvc-ha on another node, which answers each line with one line. It ends when its input does."""

from __future__ import annotations

import os
import select
import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress

from osvc_ha.planner.errors import ApplyError

from .target import Target

# ssh and login scripts print lines, too.
MARK = b"drill:"


def answer(text: str = "") -> None:
    """Answer, in that process. The caller may be gone."""
    with suppress(OSError), open(sys.stdout.fileno(), "wb", closefd=False) as out:
        out.write(MARK + text.encode() + b"\n")


class Remote:
    """The caller's side. words: the command of that process."""

    def __init__(self, target: Target, node: str, words: Sequence[str]) -> None:
        argv, pipe = target.command(node, words), subprocess.PIPE
        self._node = node
        self._child = subprocess.Popen(argv, 0, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, start_new_session=True)

    def ask(self, line: str, seconds: float) -> str:
        """ApplyError with what it says instead of an answer."""
        assert self._child.stdin and self._child.stdout
        with suppress(BrokenPipeError):
            self._child.stdin.write(f"{line}\n".encode())
        said, out = b"\n", self._child.stdout.fileno()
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
