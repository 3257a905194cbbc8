"""Is a node there? ``Door`` knocks at one port of it, and the node's kernel answers, whatever its programs do.

The kernel answers a connection request also while the server is stopped, busy or dead, but not when the node has no power. We take the
request back before the connection is confirmed, so that the server never hears of it: no log line, no login, no TLS. HAProxy's checks of
plain TCP do the same.
"""

from __future__ import annotations

import contextlib
import errno
import socket
import struct
from typing import Dict, Optional

from osvc_ha.sentinel.endpoints import Address

# Close at once, by a reset, and without a minute in TIME_WAIT.
RESET = struct.pack("ii", 1, 0)
# A refusal comes from the node as well.
ANSWERS = (0, errno.EISCONN, errno.ECONNREFUSED, errno.ECONNRESET)
WAITING = (errno.EINPROGRESS, errno.EALREADY)
# Older requests are given up: before the kernel repeats them, and after the longest round trip.
MOST, OLDEST_SECONDS = 32, 0.9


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


class Door:
    """One port of one node. Each knock is a request of its own, because the kernel repeats a lost one only after 1, 3 and 7 s."""

    def __init__(self, address: Address) -> None:
        self._address = address
        # By the time of the request, the oldest first.
        self._open: Dict[float, socket.socket] = {}

    def knock(self, now: float) -> None:
        """Send a request that is known by its time, ``now``."""
        while self._open and (len(self._open) >= MOST or now - min(self._open) > OLDEST_SECONDS):
            self._open.pop(min(self._open)).close()
        # A machine without a network or without free file descriptors cannot ask, and so hears nothing.
        with contextlib.suppress(OSError):
            self._open[now] = request(self._address)

    def answered(self) -> Optional[float]:
        """The time of the latest request that was answered since the last call; None without one."""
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
