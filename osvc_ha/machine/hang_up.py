"""Ends this machine's connections to a server whose node is gone: whoever has one waits for an answer until its own time-out."""

from __future__ import annotations

import contextlib
import errno
import socket

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError

SECONDS = 2.0


def hang_up(address: str, port: str, host: Host) -> None:
    """It only saves time. They stay open without root, without ``ss``, and with a kernel that cannot (CONFIG_INET_DIAG_DESTROY)."""
    with contextlib.suppress(ApplyError):
        host.run(("ss", "--kill", "dst", f"[{address}]" if ":" in address else address, "dport", "=", port), SECONDS)


def can_hang_up(host: Host) -> bool:
    """Does ``hang_up`` work here?"""
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname(), SECONDS) as connection:
        hang_up("127.0.0.1", str(server.getsockname()[1]), host)
        return connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) == errno.ECONNABORTED
