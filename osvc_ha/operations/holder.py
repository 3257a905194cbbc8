"""One fault, made and undone by a process of its own on the victim's node.

That process answers the first line of its input when it is ready, makes the fault at the second, and undoes it at the third, or when the
input ends. So the fault ends also when the drill is killed, or its connection breaks.
"""

from __future__ import annotations

import os
import select
import signal
import socket
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Optional

from osvc_ha.drill.faults import FAULTS, OM_SECONDS, Order
from osvc_ha.drill.loads import Load
from osvc_ha.planner.errors import UnsafePlan

from .remote import Remote, answer
from .target import Target

END_SECONDS = 15.0


def hold(target: Target, order: Order, load: Optional[Load]) -> None:
    """The process itself. Its patience is longer than the drill's."""
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        # Not SIG_IGN, which the servers that it starts would inherit.
        signal.signal(number, lambda *_: None)
    with ExitStack() as undo:
        try:
            # A lock that needs no disk, and leaves no file.
            undo.enter_context(socket.socket(socket.AF_UNIX)).bind(f"\0osvc_ha drill {target.read().node(order.node).address}"[:100])
        except OSError as error:
            raise UnsafePlan("another drill runs on this node, or a restart; wait for its end") from error
        if load:
            undo.callback(target.host.wait, load.tidy, order.seconds, 0.5)
        if _told(order.seconds) and _exchange(order.seconds):
            with ExitStack() as made:
                FAULTS[order.kind].make(target, order, made)
                _exchange(2 * order.seconds)
            # The drill still has to read its numbers.
            _exchange(4 * order.seconds)


def _exchange(seconds: float) -> bool:
    answer()
    return _told(seconds)


def _told(seconds: float) -> bool:
    return bool(select.select([sys.stdin], [], [], seconds)[0] and os.read(sys.stdin.fileno(), 1))


@contextmanager
def holding(target: Target, order: Order, load: Optional[Load] = None) -> Iterator[Callable[[], object]]:
    """Start it. The first call of the result makes the fault, and the second undoes it. So does the end of the context."""
    words = [
        "--hold",
        f"--fault={order.kind}",
        f"--on={order.node}",
        f"--seconds={order.seconds}",
        *(f"--from={one}" for one in order.peers),
    ]
    remote = Remote(target, order.node, [*words, *((load.option, load.where) if load and load.writes else ())])
    try:
        remote.ask("", OM_SECONDS)
        yield lambda: remote.ask("", OM_SECONDS)
    finally:
        remote.close(END_SECONDS)
