"""Follows agent 2.1 by polling: a small question frequently, and the full status when the small answer has changed.

The agent's event stream is too slow. Its listener sends events once a second, and delays an event that follows another one within
0.3 s (daemon/listener.py, janitor_events; journaled_data.py, emit).
"""

from __future__ import annotations

import contextlib
import time
from collections import deque
from collections.abc import Sequence
from pathlib import Path
from typing import Deque, List, Optional, Tuple

from osvc_ha.agents import raw
from osvc_ha.agents.glances import Bell, Glances
from osvc_ha.agents.sockets import Door, moved
from osvc_ha.host import Host
from osvc_ha.planner.errors import ObserveError

# Seconds between two questions: normally, and for a while after a poke.
CALM = 0.18
CLOSE = 0.025
CLOSE_FOR = 1.0
SLOWEST = 1.0
RECENT = 20
# The share of the daemon's time that polling may use: normally, and while looking closely.
CALM_SHARE = 0.03
CLOSE_SHARE = 0.2
# Seconds after which the full status is read even without a change in the small answer.
BACKSTOP = 5.0
# When the peers are woken after a change here: our heartbeat has probably arrived by then, and if not, the next call helps.
CALL_AFTER = (0.03, 0.1, 0.3)
# Per second, because each call costs the peers' monitors some work.
MOST_CALLS = 6


def follow_polls(host: Host, door: Door, glances: Glances, bell: Bell) -> None:
    """Run until the bell ends it, or another agent takes over. HaError when the agent does not answer."""
    seen: Optional[Tuple[object, ...]] = None
    close_until = backstop = 0.0
    # The minimum of the last costs counts: on a busy machine a question takes longer than its CPU time.
    costs: Deque[float] = deque(maxlen=RECENT)
    calls = Calls(host, door.socket)
    while not bell.ended and not moved(door):
        began = time.monotonic()
        # Read the mark before the full status, so that a change between the two is seen next time.
        found = raw.mark(host, door.socket)
        costs.append(time.monotonic() - began)
        if found != seen or began >= backstop or raw.tells_nothing(found):
            if glances.look(door) and glances.ours:
                calls.plan(time.monotonic())
            seen, backstop = found, began + BACKSTOP
        calls.make(time.monotonic(), glances.peers)
        if bell.wait(min(pause(min(costs), time.monotonic() < close_until), calls.left(time.monotonic()))):
            close_until = time.monotonic() + CLOSE_FOR


class Calls:
    """Makes the peers' daemons process our heartbeat at once after an instance on this node has changed.

    A heartbeat is sent immediately, but the receiver puts it into a queue (daemon/hb/hb.py), which the monitor reads up to half a second
    later. The agent's own wake_monitor call ends that wait. It is a call between daemons and changes nothing.
    """

    def __init__(self, host: Host, socket: Path) -> None:
        self._host = host
        self._socket = socket
        self._due: List[float] = []
        self._made: Deque[float] = deque([-1.0] * MOST_CALLS, maxlen=MOST_CALLS)

    def plan(self, now: float) -> None:
        """Schedule calls after a change here. The next scheduled call stays, otherwise constant changes would postpone it for ever."""
        self._due = [*self._due[:1], *(now + delay for delay in CALL_AFTER)]

    def make(self, now: float, peers: Sequence[str]) -> None:
        """Make the scheduled calls, within the limit per second. There is no waiting for a peer that does not answer."""
        if not self._due or now < self._due[0]:
            return
        self._due = [moment for moment in self._due if moment > now]
        if peers and now - self._made[0] >= 1.0:
            self._made.append(now)
            with contextlib.suppress(ObserveError):
                raw.wake(self._host, self._socket, peers)

    def left(self, now: float) -> float:
        """Seconds until the next call."""
        return max(0.0, self._due[0] - now) if self._due else SLOWEST


def pause(cost: float, close: bool) -> float:
    """Seconds until the next question, if one question costs the daemon ``cost`` seconds."""
    least, share = (CLOSE, CLOSE_SHARE) if close else (CALM, CALM_SHARE)
    return min(SLOWEST, max(least, cost / share))
