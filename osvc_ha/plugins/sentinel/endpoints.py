"""Before a connection: from a name to an address, and from files to a TLS context.

ssl is imported only for a group with TLS: it takes a tenth of the time of a whole status check.
"""

from __future__ import annotations

import errno
import os
import socket
import threading
from functools import lru_cache
from ipaddress import ip_address
lazy import ssl

from osvc_ha.machine.tls import client_context
from osvc_ha.planner.errors import ObserveError
from osvc_ha.planner.values import Tls

RESOLVE_SECONDS = 2.0
Address = tuple[int, tuple[object, ...]]


def load_context(tls: Tls) -> ssl.SSLContext:
    """Return a client context for the files (ca, cert, key). ObserveError names the files that cannot be read.

    Without a CA no server's certificate is verified, and without a certificate none is shown, as in HAProxy's checks.
    """
    # A follower outlives its certificate, so a file that has changed is read again.
    return _make_context(tls, tuple(map(_read_change_time, tls)))


def _read_change_time(file: str) -> int | None:
    try:
        return os.stat(file).st_ctime_ns
    except OSError:
        return None


@lru_cache(maxsize=8)
def _make_context(tls: Tls, changed: tuple[int | None, ...]) -> ssl.SSLContext:
    authority, certificate, key = tls
    try:
        made = client_context(authority, certificate, key)
        # Redis servers do the same among themselves: the CA is the group's own, and the nodes are known by address.
        made.check_hostname = False
        if not authority:
            made.verify_mode = ssl.CERT_NONE
    except OSError as error:
        raise ObserveError(f"TLS files {', '.join(filter(None, tls))}: {error.strerror or error}") from error
    return made


def wrap_in_tls(raw: socket.socket, tls: Tls, host: str) -> ssl.SSLSocket:
    """Return the connection with TLS, before the handshake."""
    return load_context(tls).wrap_socket(raw, do_handshake_on_connect=False, server_hostname=host)


def find_pending_action(error: OSError, tls: Tls | None) -> str | None:
    """Return what a socket that does not block waits to do, "read" or "write"; None when the connection has failed."""
    if isinstance(error, BlockingIOError):
        return "read"
    if tls is None:
        return None
    if isinstance(error, ssl.SSLWantReadError):
        return "read"
    return "write" if isinstance(error, ssl.SSLWantWriteError) else None


def resolve(host: str, port: int) -> Address:
    """Return (family, socket address). Names are looked up in a thread, because getaddrinfo has no time-out."""
    try:
        return (socket.AF_INET6 if ip_address(host).version == 6 else socket.AF_INET), (host, port)
    except ValueError:
        pass
    found: list[Address] = []
    asking = threading.Thread(target=_look_up, args=(host, port, found), daemon=True)
    asking.start()
    asking.join(RESOLVE_SECONDS)
    if not found:
        raise OSError(errno.EHOSTUNREACH, f"the name {host} does not resolve")
    return found[0]


def _look_up(host: str, port: int, found: list[Address]) -> None:
    try:
        for family, _, _, _, address in socket.getaddrinfo(host, port, type=socket.SOCK_STREAM):
            found.append((family, address))
    except OSError:
        return
