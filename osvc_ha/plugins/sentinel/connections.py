"""Persistent connections to several Redis servers and Sentinels, all asked at once: ``Links.ask``.

This uses Python's own library only. A hook that has nothing to do should not load a client library, and a planned handover needs open
connections, parallel questions and no hidden retries. Every exchange ends at its deadline, and a server that hangs does not delay others.
"""

from __future__ import annotations

import errno
import os
import select
import socket
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from osvc_ha.machine import distance
from osvc_ha.planner.errors import ObserveError
from osvc_ha.planner.values import Tls, joined

from .endpoints import find_pending_action, resolve, wrap_in_tls
from .protocol import Incomplete, Refusal, Reply, encode, parse

if TYPE_CHECKING:
    import ssl

Command = tuple[str, ...]


@dataclass(frozen=True)
class Peer:
    """One server and how to log in to it. ``secret`` is in no log or error. tls: (ca, cert, key) files or None.

    lane: any text. The same server in two lanes has two connections.
    """

    host: str
    port: int
    username: str = ""
    secret: str = ""
    tls: Tls | None = None
    lane: str = ""

    def __repr__(self) -> str:
        return joined(self.host, self.port)

    __str__ = __repr__


@dataclass(frozen=True)
class Silence:
    """No answer. refused: nothing listens there; otherwise the server may be running. closed: it closed an open connection.

    reached: a connection was made.
    """

    words: str
    refused: bool = False
    closed: bool = False
    reached: bool = False


Answer = list[Reply] | Silence


class Link:
    """One connection: connect, TLS, AUTH, then commands. It never blocks: call ``advance`` when the socket is ready."""

    def __init__(self, peer: Peer) -> None:
        self.peer = peer
        self.connected = False
        self.done = False
        self.denied = False
        self.wants_to_write = True
        self._socket: socket.socket | None = None
        self._tls: ssl.SSLSocket | None = None
        self._secured = peer.tls is None
        self._outgoing = b""
        self._incoming = bytearray()
        self._expected = 0
        self._skip = 0
        self._trips = 0.0
        self._replies: list[Reply] = []
        self._silence: Silence | None = None

    def begin(self, commands: Sequence[Command]) -> None:
        """Queue the commands, after connecting and logging in if there is no connection."""
        self.done = False
        self._replies = []
        login: list[Command] = []
        # With half a round trip for jitter.
        self._trips = 1.5
        if self._socket is None:
            self._trips = 4.5 if self.peer.tls else 2.5
            self._connect()
            if self.peer.secret:
                login = [("AUTH", *filter(None, (self.peer.username, self.peer.secret)))]
        self._skip = len(login)
        self._expected = len(login) + len(commands)
        self._outgoing = b"".join(encode(command) for command in (*login, *commands))
        self.wants_to_write = True
        if self.connected and self._secured:
            self.advance()

    def find_deadline(self, give_up: float) -> float:
        """Return when this exchange is given up, if a near one is at ``give_up``."""
        return distance.allow(give_up, self._trips, self.peer.host)

    def _connect(self) -> None:
        try:
            family, address = resolve(self.peer.host, self.peer.port)
            raw = socket.socket(family, socket.SOCK_STREAM)
            self._socket = raw
            raw.setblocking(False)
            raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            code = raw.connect_ex(address)
            if code not in (0, errno.EINPROGRESS):
                self._fail_with(OSError(code, os.strerror(code)))
        except OSError as error:
            self._fail_with(error)

    def fileno(self) -> int:
        """Return the socket's number, for poll."""
        assert self._socket is not None
        return self._socket.fileno()

    def advance(self) -> None:
        """Go on as far as possible without waiting."""
        assert self._socket is not None
        try:
            if not self.connected:
                code = self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
                if code:
                    raise OSError(code, os.strerror(code))
                self.connected = True
                distance.note(self.peer.host, distance.of_connection(self._socket))
            if not self._secured:
                self._shake_hands()
            self.wants_to_write = False
            if not self._outgoing:
                self._receive()
            # No reply is there right after sending, so reading waits for the next call.
            while self._outgoing:
                self._outgoing = self._outgoing[self._socket.send(self._outgoing) :]
        except OSError as error:
            waits = find_pending_action(error, self.peer.tls)
            if waits:
                self.wants_to_write = waits == "write" or (self._secured and bool(self._outgoing))
            else:
                self._fail_with(error)
        except ObserveError as error:
            self.fail(str(error))

    def _shake_hands(self) -> None:
        assert self._socket is not None
        if self._tls is None:
            # After the connection, because a refused one must be reported even when our TLS files are missing.
            assert self.peer.tls is not None
            self._tls = wrap_in_tls(self._socket, self.peer.tls, self.peer.host)
            self._socket = self._tls
        self._tls.do_handshake()
        self._secured = True

    def _receive(self) -> None:
        assert self._socket is not None
        while not self.done:
            chunk = self._socket.recv(262144)
            if not chunk:
                self.fail("closed the connection", closed=True)
                return
            self._incoming += chunk
            self._parse()

    def _parse(self) -> None:
        position = 0
        try:
            while len(self._replies) < self._expected:
                reply, position = parse(self._incoming, position)
                self._replies.append(reply)
            self.done = True
        except Incomplete:
            pass
        except ValueError as error:
            self.fail(f"does not speak Redis' protocol: {error}")
        del self._incoming[:position]

    def _fail_with(self, error: OSError) -> None:
        self.fail(error.strerror or str(error), error.errno == errno.ECONNREFUSED, self.connected)

    def fail(self, words: str, refused: bool = False, closed: bool = False) -> None:
        """End this exchange with a Silence."""
        self.done = True
        self._silence = Silence(words, refused, closed, self.connected)

    def answer(self) -> Answer:
        """Return the replies to the commands. When the login was refused, that is the reply to each."""
        if self._silence is not None:
            return self._silence
        login = self._replies[: self._skip]
        replies = self._replies[self._skip :]
        if login and isinstance(login[0], Refusal) and login[0].code in ("WRONGPASS", "NOPERM"):
            self.denied = True
            return [login[0]] * len(replies)
        return replies

    def close(self) -> None:
        """Close the socket."""
        if self._socket is not None:
            self._socket.close()


__all__ = ["Answer", "Command", "Links", "Peer", "Refusal", "Reply", "Silence", "links"]

# At the end of a switch each Sentinel closes all clients of every server that gets a new master (sentinelSendSlaveOf).
TRIES = 3


class Links:
    """The open connections of one thread. ``links()`` gives each thread its own."""

    def __init__(self) -> None:
        self._open: dict[Peer, Link] = {}

    def ask(self, questions: Mapping[Peer, Sequence[Command]], seconds: float) -> dict[Peer, Answer]:
        """Send each peer its commands at once, to all peers in parallel. The answer is one reply for each command, or a Silence.

        seconds: for each server. Each peer also gets the round trips that its connection needs.

        When the server has closed the connection, a new one is tried, three times in all. So a command may be sent twice: use only those
        that may be. The commands of one peer are executed in order, but others may come between them.
        """
        give_up = time.monotonic() + seconds
        answers: dict[Peer, Answer] = {}
        left = list(questions)
        for _ in range(TRIES):
            answers.update(self._exchange({peer: (self._take_link(peer), questions[peer]) for peer in left}, give_up))
            left = [peer for peer in left if _was_closed(answers[peer])]
            give_up = distance.allow(give_up, 1, *(peer.host for peer in left))
            if not left or time.monotonic() >= give_up:
                break
        return answers

    def _take_link(self, peer: Peer) -> Link:
        known = self._open.pop(peer, None)
        return Link(peer) if known is None else known

    def call(self, peer: Peer, *command: str, seconds: float) -> Reply:
        """Send one command to one peer. ObserveError when it does not answer; an error reply is returned as a Refusal."""
        answer = self.ask({peer: [command]}, seconds)[peer]
        if isinstance(answer, Silence):
            raise ObserveError(f"{peer}: {answer.words}")
        return answer[0]

    def drop(self, peer: Peer) -> None:
        """Close one connection, if it is open."""
        link = self._open.pop(peer, None)
        if link is not None:
            link.close()

    def close(self) -> None:
        """Close every connection."""
        while self._open:
            self._open.popitem()[1].close()

    def _exchange(self, asked: Mapping[Peer, tuple[Link, Sequence[Command]]], give_up: float) -> dict[Peer, Answer]:
        answers: dict[Peer, Answer] = {}
        waiting: dict[int, Link] = {}
        for peer, (link, commands) in asked.items():
            link.begin(commands)
            if link.done:
                answers[peer] = self._keep(link)
            else:
                waiting[link.fileno()] = link
        while waiting:
            for number in _wait_until_ready(waiting, min(link.find_deadline(give_up) for link in waiting.values())):
                waiting[number].advance()
            for number, link in tuple(waiting.items()):
                if not link.done and time.monotonic() >= link.find_deadline(give_up):
                    distance.note_silence(link.peer.host)
                    link.fail("connected, but no answer in time" if link.connected else "no connection in time")
                if link.done:
                    answers[link.peer] = self._keep(waiting.pop(number))
        return answers

    def _keep(self, link: Link) -> Answer:
        answer = link.answer()
        if isinstance(answer, Silence) or link.denied:
            link.close()
        else:
            self._open[link.peer] = link
        return answer


def _was_closed(answer: Answer) -> bool:
    return isinstance(answer, Silence) and answer.closed


def _wait_until_ready(waiting: Mapping[int, Link], give_up: float) -> list[int]:
    watch = select.poll()
    for number, link in waiting.items():
        watch.register(number, select.POLLOUT if link.wants_to_write else select.POLLIN)
    return [number for number, _ in watch.poll(max(0.0, give_up - time.monotonic()) * 1000)]


_mine = threading.local()


def links() -> Links:
    """Return this thread's connections."""
    if not hasattr(_mine, "links"):
        _mine.links = Links()
    found: Links = _mine.links
    return found
