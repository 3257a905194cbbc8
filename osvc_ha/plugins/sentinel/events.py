"""One Sentinel's events: ``Subscription``. It never blocks, and notices a Sentinel that no longer answers."""

from __future__ import annotations

import errno
import os
import socket
import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from osvc_ha.machine import distance
from osvc_ha.planner.errors import ObserveError
from osvc_ha.planner.values import Tls
from osvc_ha.plugins.sentinel.connections import Peer
from osvc_ha.plugins.sentinel.endpoints import find_pending_action, resolve, wrap_in_tls
from osvc_ha.plugins.sentinel.protocol import Incomplete, Refusal, Reply, encode, parse

if TYPE_CHECKING:
    import ssl

PING_AFTER = 2.0
ANSWER_WITHIN = 2.0
RETRY = 1.0
RETRY_DENIED = 10.0


class Subscription:
    """Connects, logs in and subscribes. It pings when there are no events, and connects again when the ping fails.

    confirmed: the Sentinel has accepted the subscription. trouble: why it refused, empty when it did not.
    """

    def __init__(self, node: str, sentinel: Peer, channels: Sequence[str]) -> None:
        self.node = node
        self.trouble = ""
        self.confirmed = False
        self._sentinel = sentinel
        self._channels = tuple(channels)
        self._socket: socket.socket | None = None
        self._tls: ssl.SSLSocket | None = None
        self._connected = False
        self._incoming = bytearray()
        self._retry_at = 0.0
        self._heard_at = 0.0
        self._answer_by: float | None = None

    @property
    def is_open(self) -> bool:
        """Is it connected or connecting?"""
        return self._socket is not None

    @property
    def wants_to_write(self) -> bool:
        """Is it still connecting? After that it only reads, also during the TLS handshake."""
        return not self._connected and self._tls is None

    def fileno(self) -> int:
        """Return the socket's number, for poll; -1 while there is none."""
        return self._socket.fileno() if self._socket is not None else -1

    def tend(self) -> None:
        """Do what is due now: connect, ping, or close a connection without answers."""
        now = time.monotonic()
        if self._socket is None:
            if now >= self._retry_at:
                self._connect(now)
        elif self._answer_by is not None:
            if now >= self._answer_by:
                self._drop(RETRY)
        elif now >= self._heard_at + PING_AFTER:
            self._send(("PING",))

    def advance(self) -> list[str]:
        """Read from the socket, which is ready. One text for each event."""
        if self._socket is None:
            return []
        try:
            if not self._connected:
                self._greet()
                return []
            chunk = self._socket.recv(65536)
        except OSError as error:
            if find_pending_action(error, self._sentinel.tls):
                return []
            chunk = b""
        except ObserveError as error:
            self.trouble = str(error)
            self._drop(RETRY_DENIED)
            return []
        if not chunk:
            self._drop(RETRY)
            return []
        self._heard_at = time.monotonic()
        self._answer_by = None
        self._incoming += chunk
        return self._parse_events()

    def close(self) -> None:
        """Close the connection. ``tend`` would open it again."""
        self._drop(0.0)

    def _connect(self, now: float) -> None:
        try:
            family, address = resolve(self._sentinel.host, self._sentinel.port)
            self._socket = socket.socket(family, socket.SOCK_STREAM)
            self._socket.setblocking(False)
            code = self._socket.connect_ex(address)
        except OSError:
            code = errno.EHOSTUNREACH
        self._answer_by = now + ANSWER_WITHIN
        if code not in (0, errno.EINPROGRESS):
            self._drop(RETRY)

    def _greet(self) -> None:
        assert self._socket is not None
        code = self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        if code:
            raise OSError(code, os.strerror(code))
        if self._sentinel.tls is not None:
            self._shake_hands(self._sentinel.tls)
        self._connected = True
        if self._sentinel.secret:
            self._send(("AUTH", *filter(None, (self._sentinel.username, self._sentinel.secret))))
        self._send(("SUBSCRIBE", *self._channels))

    def _shake_hands(self, tls: Tls) -> None:
        """Go on with the handshake. SSLWantReadError when the Sentinel has to answer first."""
        assert self._socket is not None
        if self._tls is None:
            self._tls = wrap_in_tls(self._socket, tls, self._sentinel.host)
            self._socket = self._tls
        self._tls.do_handshake()

    def _send(self, command: Sequence[str]) -> None:
        if self._socket is None:
            return
        self._answer_by = time.monotonic() + distance.allow(ANSWER_WITHIN, 4, self._sentinel.host)
        text = encode(command)
        try:
            # These few bytes always fit, unless the Sentinel has stopped reading.
            whole = self._socket.send(text) == len(text)
        except OSError:
            whole = False
        if not whole:
            self._drop(RETRY)

    def _parse_events(self) -> list[str]:
        events: list[str] = []
        position = 0
        try:
            while True:
                reply, position = parse(self._incoming, position)
                if isinstance(reply, Refusal):
                    self.trouble = reply.words
                    self._drop(RETRY_DENIED)
                    return events
                events += self._read_event(reply)
        except Incomplete:
            del self._incoming[:position]
        except ValueError:
            self._drop(RETRY)
        return events

    def _read_event(self, reply: Reply) -> list[str]:
        if not isinstance(reply, list) or len(reply) < 2:
            return []
        if reply[0] == "subscribe":
            self.confirmed = True
            self.trouble = ""
        return [str(reply[2])] if reply[0] == "message" and len(reply) == 3 else []

    def _drop(self, retry: float) -> None:
        if self._socket is not None:
            self._socket.close()
        self._socket = None
        self._tls = None
        self._connected = False
        self.confirmed = False
        self._incoming.clear()
        self._answer_by = None
        self._retry_at = time.monotonic() + retry
