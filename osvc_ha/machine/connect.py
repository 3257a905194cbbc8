"""A connection to a unix socket or a TCP port."""

from __future__ import annotations

import socket

from osvc_ha.machine import distance

# Bytes. A peer that never stops sending must not fill the memory.
LARGEST_ANSWER = 64 * 1024 * 1024


def connect(address: str, seconds: float) -> socket.socket:
    """Connect to the path of a unix socket, or to host:port. OSError when that fails. ``seconds``: of this and of each wait after it."""
    if address.startswith("/"):
        peer = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        peer.settimeout(seconds)
        try:
            peer.connect(address)
        except OSError:
            peer.close()
            raise
        return peer
    name, _, port = address.rpartition(":")
    return reach(name, int(port), seconds)


def reach(host: str, port: int, seconds: float) -> socket.socket:
    """Return a TCP connection, which also measures the host's distance."""
    made = socket.create_connection((host, port), timeout=seconds)
    distance.note(host, distance.of_connection(made))
    return made
