"""Takes the steps of a command back after an error, a signal or a lost terminal."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from types import TracebackType

from osvc_ha.agents.orders import Orders
from osvc_ha.host import Host
from osvc_ha.machine.interruption import InterruptibleHost
from osvc_ha.planner.errors import ApplyError, HaError

Undo = Callable[[Orders], object]


class Undoing:
    """Collects how steps are undone, and does that when its body fails. orders: with a Host that no signal interrupts."""

    def __init__(self, orders: Orders) -> None:
        self._orders = orders
        self._notes: list[Undo] = []

    def note(self, undo: Undo) -> None:
        """Call this before the step, which may fail half way."""
        self._notes.append(undo)

    def __enter__(self) -> None:
        return None

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        if error is None or not self._notes:
            return
        self._orders.say(f"{str(error) or 'interrupted'}; taking everything back")
        failures: list[str] = []
        # The stack begins with the last note. After a bug in one, the others still thaw and start their services.
        with ExitStack() as stack:
            for undo in self._notes:
                stack.callback(self._try_to_undo, undo, failures)
        if failures:
            raise ApplyError(f"{str(error) or 'interrupted'}. Not everything runs as before: {'; '.join(failures)}") from error
        self._orders.say("everything runs as before")

    def _try_to_undo(self, undo: Undo, failures: list[str]) -> None:
        try:
            undo(self._orders)
        except (HaError, OSError) as failure:
            failures.append(str(failure))


@contextmanager
def interruptible(seconds: float, say: Callable[[str], None]) -> Iterator[tuple[Orders, Undoing]]:
    """Yield orders that a signal interrupts, and an Undoing that it does not."""
    host = InterruptibleHost()
    say = host.guard_output(say)
    with host.catching_signals():
        yield Orders(seconds, say, host), Undoing(Orders(seconds, say, Host()))
