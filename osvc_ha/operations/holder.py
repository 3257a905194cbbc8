"""A change, such as a stop or a drill's fault, that a process of its own on the node makes and undoes.

That process answers the first line of its input when it is ready, makes the change at the second, and undoes it at the third, or when the
input ends. So the change is undone also when the caller is killed, or its connection breaks.
"""

from __future__ import annotations

import os
import select
import signal
import socket
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import Optional

from osvc_ha.planner.errors import ConfigError, UnsafePlan

from .remote import Remote, answer
from .target import OM_SECONDS, Target

END_SECONDS = 15.0


def hold(target: Target, node: str, seconds: int, make: Callable[[ExitStack], None], tidy: Optional[Callable[[], bool]] = None) -> None:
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
        if _told(seconds) and _exchange(seconds):
            with ExitStack() as made:
                make(made)
                _exchange(2 * seconds)
            # A drill still has to read its numbers.
            _exchange(4 * seconds)


def _exchange(seconds: float) -> bool:
    answer()
    return _told(seconds)


def _told(seconds: float) -> bool:
    return bool(select.select([sys.stdin], [], [], seconds)[0] and os.read(sys.stdin.fileno(), 1))


@contextmanager
def holding(target: Target, node: str, words: Sequence[str]) -> Iterator[Callable[[], object]]:
    """Start that process. The first call of the result makes the change, and the second undoes it. So does the end of the context."""
    remote = Remote(target, node, words)
    try:
        remote.ask("", OM_SECONDS)
        yield lambda: remote.ask("", OM_SECONDS)
    finally:
        remote.close(END_SECONDS)
