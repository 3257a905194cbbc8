"""The HTTP client of all checks: ``ask`` for an answer that ends, ``Stream`` for one that does not, ``send`` on any connection."""

from __future__ import annotations

import contextlib
import math
import socket
import time
from collections.abc import Iterator, Mapping
from http.client import BadStatusLine, HTTPConnection, HTTPException, HTTPResponse, IncompleteRead, RemoteDisconnected
from typing import Any

from osvc_ha.cluster.alphabets import shown
from osvc_ha.machine.connect import LARGEST_ANSWER, connect
from osvc_ha.planner.errors import ObserveError

LARGEST_CHUNK = 262144
ERRORS = (OSError, HTTPException)


def ask(
    path: str, method: str, route: str, seconds: float, document: bytes | None = None, headers: Mapping[str, str] | None = None
) -> tuple[int, str]:
    """Return the status and the body of an answer. ObserveError when the whole answer does not arrive within ``seconds``."""
    with _connected(path, seconds) as peer, _sent(peer, method, route, "application/json", document, headers) as response:
        return response.status, _body(response)


class Stream:
    """An answer without an end. ObserveError when its headers do not arrive within ``seconds``.

    status: the HTTP status. refusal: the body of an answer whose status is not 200.
    """

    def __init__(self, path: str, route: str, seconds: float, accept: str) -> None:
        with contextlib.ExitStack() as ends:
            self._peer = ends.enter_context(_connected(path, seconds))
            self._response = ends.enter_context(_sent(self._peer, "GET", route, accept))
            self.status = self._response.status
            self.refusal = _body(self._response) if self.status != 200 else ""
            self._peer.until = self._peer.most = math.inf
            self._ends = ends.pop_all()

    def read(self) -> bytes:
        """Wait for the next bytes. b"" when the stream has ended, ObserveError when it broke."""
        with _in_words(self._peer.path):
            try:
                return self._response.read1(LARGEST_CHUNK)
            except IncompleteRead:
                # There was no last chunk: the agent was stopped, or ``end`` was called.
                return b""

    def end(self) -> None:
        """Make a ``read`` that waits in another thread return."""
        with contextlib.suppress(OSError):
            self._peer.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        """Close the connection, after the last ``read``."""
        self._ends.close()


class _Peer(socket.socket):
    """A socket with one deadline (time.monotonic) and one size limit for the whole answer.

    A socket's own time-out starts anew with every byte.
    """

    def __init__(self, path: str, seconds: float) -> None:
        self.until = time.monotonic() + seconds
        super().__init__(fileno=connect(path, seconds).detach())
        self.settimeout(seconds)
        self.path = path
        self.most: float = LARGEST_ANSWER
        self._seconds = seconds
        self._size = 0

    def recv_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> int:
        """http.client reads everything through this method."""
        left = self.until - time.monotonic()
        if left <= 0:
            raise TimeoutError(f"timed out after {self._seconds:g} s; {self._size} bytes of the answer had arrived")
        if self._size > self.most:
            raise OSError(None, f"the answer is larger than {self.most} bytes")
        self.settimeout(None if left == math.inf else left)
        size = super().recv_into(buffer, nbytes, flags)
        self._size += size
        return size


@contextlib.contextmanager
def _connected(path: str, seconds: float) -> Iterator[_Peer]:
    with _in_words(path), _Peer(path, seconds) as peer:
        yield peer


def send(peer: socket.socket, name: str, method: str, route: str, headers: Mapping[str, str], body: bytes | None = None) -> HTTPResponse:
    """Send the only request of a connection, and wait for the answer's headers. name: the server's. Raises one of ERRORS."""
    connection = HTTPConnection(name)
    connection.sock = peer
    connection.request(method, route, body, {**headers, "Connection": "close"})
    return connection.getresponse()


def _sent(
    peer: _Peer, method: str, route: str, accept: str, document: bytes | None = None, more: Mapping[str, str] | None = None
) -> HTTPResponse:
    headers = {"Accept": accept, **({"Content-Type": "application/json"} if document else {}), **(more or {})}
    return send(peer, "localhost" if peer.family == socket.AF_UNIX else peer.path, method, route, headers, document)


def _body(response: HTTPResponse) -> str:
    try:
        return response.read().decode("utf-8", "replace")
    except (MemoryError, OverflowError, ValueError) as error:
        # http.client reserves whatever length the server names, and the server may be a container.
        raise OSError(None, "the answer names an impossible length") from error


@contextlib.contextmanager
def _in_words(path: str) -> Iterator[None]:
    try:
        yield
    except ERRORS as error:
        raise ObserveError(f"{path}: {_words(error)}") from error


def _words(error: Exception) -> str:
    if isinstance(error, RemoteDisconnected):
        return "closed without an answer"
    if isinstance(error, IncompleteRead):
        return "the answer is cut off"
    if isinstance(error, BadStatusLine):
        return f"answers {shown(str(error).strip())!r}, which is not HTTP; is it agent 3's socket?"
    if isinstance(error, HTTPException):
        return f"the answer is not HTTP: {shown(str(error))}; is it agent 3's socket?"
    return str((error.strerror if isinstance(error, OSError) else None) or error)
