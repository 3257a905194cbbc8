"""A change, such as a stop or a drill's fault, that a process of its own on the node makes and undoes.

That process says when it is ready, makes the change at the caller's first word, and undoes it at the second, or when the caller is gone.
So the change is undone also when the caller is killed, or its connection breaks.
"""

from __future__ import annotations

import signal
import socket
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager

from osvc_ha.machine.dialogues import Dialogue, await_word, send_note
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.plugins.target import Target

END_SECONDS = 15.0


def hold_change(target: Target, seconds: int, make: Callable[[ExitStack], None], tidy: Callable[[], bool] | None = None) -> None:
    """Be that process. make: makes the change, and registers how it is undone. tidy: is repeated at the end until it succeeds."""
    node = target.route.local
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
        if _report_and_wait(seconds):
            with ExitStack() as made:
                make(made)
                _report_and_wait(2 * seconds)
            # A drill still has to read its numbers.
            _report_and_wait(4 * seconds)


def _report_and_wait(seconds: float) -> bool:
    """Say that a step is done, and wait for the caller's word. False without it."""
    send_note(True)
    return await_word(seconds) is not None


@contextmanager
def holding(holder: Dialogue[None]) -> Iterator[Callable[[], None]]:
    """Wait until that process is ready. The first call of the result makes the change, and the second undoes it, as does the end."""

    def go_on() -> None:
        holder.tell("go on")
        holder.hear(bool)

    try:
        holder.hear(bool)
        yield go_on
    finally:
        holder.close(END_SECONDS)
