"""Is a node there? ``Probe`` connects to one of its ports, and the node's kernel answers, whatever its programs do.

The kernel answers a connection request also while the server is stopped, busy or dead, but not when the node has no power. We take the
request back before the connection is confirmed, so that the server never hears of it: no log line, no login, no TLS. HAProxy's checks of
plain TCP do the same.
"""

from __future__ import annotations

import contextlib
import errno
import socket
import struct
from dataclasses import dataclass

# A socket's family and address.
Address = tuple[int, tuple[object, ...]]
# Between two probes: at most the 0.2 s after which the kernel confirms a connection.
CALM_SECONDS = 0.1
# With more than this between two probes, this node was not listening.
LONGEST_GAP = 0.5
# Close at once, by a reset, and without a minute in TIME_WAIT.
RESET = struct.pack("ii", 1, 0)
# A refusal comes from the node as well.
ANSWERS = (0, errno.EISCONN, errno.ECONNREFUSED, errno.ECONNRESET)
WAITING = (errno.EINPROGRESS, errno.EALREADY)
# Older requests are given up: before the kernel repeats them, and after the longest round trip.
MOST = 32
OLDEST_SECONDS = 0.9


def request(address: Address) -> socket.socket:
    """Send a connection request. Whoever closes the socket within 0.2 s of the answer stays unknown to the server."""
    made = socket.socket(address[0], socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    made.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
    # Then the kernel confirms the connection only after 0.2 s (TCP_DELACK_MAX).
    made.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 0)
    code = made.connect_ex(address[1])
    if code not in (*ANSWERS, *WAITING):
        made.close()
        raise OSError(code, errno.errorcode.get(code))
    return made


class Probe:
    """One port of one node. Each probe is a request of its own, because the kernel repeats a lost one only after 1, 3 and 7 s."""

    def __init__(self, address: Address) -> None:
        self._address = address
        # By the time of the request, the oldest first.
        self._open: dict[float, socket.socket] = {}

    def probe(self, now: float) -> None:
        """Send a request that is known by its time, ``now``."""
        while self._open and (len(self._open) >= MOST or now - min(self._open) > OLDEST_SECONDS):
            self._open.pop(min(self._open)).close()
        # A machine without a network or without free file descriptors cannot ask, and so hears nothing.
        with contextlib.suppress(OSError):
            self._open[now] = request(self._address)

    def answered(self) -> float | None:
        """Return the time of the latest request that was answered since the last call; None without one."""
        latest = None
        for at, sent in list(self._open.items()):
            # Asked a second time, connect says how the first ended, or that it has not.
            code = sent.connect_ex(self._address[1])
            if code not in WAITING:
                self._open.pop(at).close()
            if code in ANSWERS:
                latest = at
        return latest

    def close(self) -> None:
        """Give up all requests."""
        while self._open:
            self._open.popitem()[1].close()


@dataclass(frozen=True)
class Hearing:
    """What this node has heard of another one.

    since: when the first question was asked to which there is no answer, nor to a later one. asked: when the last one was asked. silence:
    seconds between the first and the last that has had the time for an answer. known: it has answered once.
    """

    since: float = 0.0
    asked: float = 0.0
    silence: float = 0.0
    known: bool = False


def hear(before: Hearing, answered: float | None, now: float) -> Hearing:
    """The next question is asked ``now``. answered: when the latest question was asked that has an answer by now, None for none."""
    known = before.known or answered is not None
    if now - before.asked > LONGEST_GAP or answered == before.asked:
        return Hearing(now, now, known=known)
    # After a late answer only the last question is surely open.
    since = before.since if answered is None else before.asked
    return Hearing(since, now, before.asked - since if known else 0.0, known)
