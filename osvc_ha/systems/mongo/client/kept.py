"""Clients of far members, kept between two conversations: a new one takes six round trips until it has logged in."""

from __future__ import annotations

import threading
import time
from typing import Any, List, NamedTuple, Optional

from .parts import Peer

# An open connection does not notice that its login has been changed.
OLDEST_SECONDS = 3600.0


class Kept(NamedTuple):
    """A MongoClient that has logged in, and when it was made."""

    peer: Peer
    client: Any
    made: float


_idle: List[Kept] = []
_lock = threading.Lock()


def take(peer: Peer) -> Optional[Kept]:
    """One that nobody else uses. One that has lost its server would wait half a second before it looks for it again, so it is closed."""
    with _lock:
        spent = [one for one in _idle if time.monotonic() - one.made > OLDEST_SECONDS or not one.client.nodes]
        _idle[:] = [one for one in _idle if not any(one is other for other in spent)]
        found = next((_idle.pop(number) for number, one in enumerate(_idle) if one.peer == peer), None)
    for one in spent:
        threading.Thread(target=one.client.close, daemon=True).start()
    return found


def give_back(one: Kept) -> None:
    """After a conversation without trouble."""
    with _lock:
        _idle.append(one)
