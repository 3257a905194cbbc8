"""Ends this machine's connections to a node that is gone, or was: whoever has one waits for an answer until its own time-out."""

from __future__ import annotations

import contextlib
import errno
import re
import socket
from collections.abc import Collection

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError

SECONDS = 2.0
# A connection's two ports, and how often its last packet has been repeated.
REPEATING = re.compile(r":(\d+)\s+\S+:(\d+)\s+timer:\(on,[^,]*,(\d+)\)")
# The kernel doubles its pause after each repeat, up to two minutes. After so many, the pause is 6 s at least.
STALLED_REPEATS = 5


def hang_up(address: str, port: str, host: Host) -> None:
    """It only saves time. They stay open without root, without ``ss``, and with a kernel that cannot (CONFIG_INET_DIAG_DESTROY)."""
    with contextlib.suppress(ApplyError):
        host.run(("ss", "--kill", "dst", _spell_address(address), "dport", "=", port), SECONDS)


def hang_up_stalled(address: str, ports: Collection[int], host: Host) -> None:
    """End the connections with that address which have one of these ports at either end, and would stay silent for seconds."""
    selected = "--tcp", "dst", _spell_address(address)
    with contextlib.suppress(ApplyError):
        listed = host.run(("ss", "--numeric", "--options", *selected), SECONDS).out
        for own, other, repeats in REPEATING.findall(listed):
            if int(repeats) >= STALLED_REPEATS and (int(own) in ports or int(other) in ports):
                host.run(("ss", "--kill", *selected, "sport", "=", own, "dport", "=", other), SECONDS)


def _spell_address(address: str) -> str:
    return f"[{address}]" if ":" in address else address


def can_hang_up(host: Host) -> bool:
    """Does ``hang_up`` work here?"""
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname(), SECONDS) as connection:
        hang_up("127.0.0.1", str(server.getsockname()[1]), host)
        return connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) == errno.ECONNABORTED
