"""A connection of redis-py, for commands that people run. It never repeats a command."""

from __future__ import annotations

import inspect
import socket
from collections.abc import Sequence
from contextlib import closing
from typing import Any

import redis

from osvc_ha.machine import distance
from osvc_ha.machine.connect import connect
from osvc_ha.planner.errors import ApplyError
from osvc_ha.plugins.sentinel.connections import Command, Peer
from osvc_ha.plugins.sentinel.endpoints import load_context

# Telling the server the library's name would cost each connection a round trip.
NAMELESS = ("driver_info",) if "driver_info" in inspect.signature(redis.Redis).parameters else ("lib_name", "lib_version")


class Failure(ApplyError):
    """Reports a failed call to Redis.

    cause: the error of redis-py, or of the socket. sent: the server has not answered, and may have done the command.
    """

    def __init__(self, peer: Peer, error: redis.RedisError, sent: bool = False) -> None:
        super().__init__(f"{peer}: {error}")
        self.cause: Exception = error.__context__ if isinstance(error.__context__, OSError) else error
        self.sent = sent


class _Connection(redis.Connection):
    """Verifies a server as our other client does. redis-py takes no SSLContext."""

    peer: Peer

    def _connect(self) -> socket.socket:
        if not self.peer.port:
            return self._connect_to_file()
        plain: socket.socket = super()._connect()  # type: ignore[no-untyped-call]
        distance.note(self.peer.host, distance.of_connection(plain))
        return load_context(self.peer.tls).wrap_socket(plain, server_hostname=self.peer.host) if self.peer.tls else plain

    def _connect_to_file(self) -> socket.socket:
        """Connect to a unix socket. Without a port, the host is its path."""
        return connect(self.peer.host, self.socket_timeout or 0.0)


class Session:
    """A connection that has logged in. Each call raises Failure after these seconds of silence."""

    def __init__(self, peer: Peer, seconds: float) -> None:
        options: Any = dict.fromkeys(NAMELESS)
        if peer.secret:
            options.update(username=peer.username or None, password=peer.secret)
        options.update(dict.fromkeys(("socket_timeout", "socket_connect_timeout"), distance.allow(seconds, 1, peer.host)))
        options.update(protocol=2, decode_responses=True, encoding_errors="replace")
        self._connection: Any = _Connection(peer.host, peer.port, **options)  # type: ignore[no-untyped-call]
        self._connection.peer = peer
        self.peer = peer
        try:
            self._connection.connect()  # type: ignore[no-untyped-call]
        except redis.RedisError as error:
            raise Failure(peer, error) from error

    def ask(self, commands: Sequence[Command]) -> list[Any]:
        """Send the commands in one packet, and return their replies. The reply to a refused command is its RedisError."""
        sent = False
        try:
            self._connection.send_packed_command(self._connection.pack_commands(commands))
            sent = True
            return [self._read_reply() for _ in commands]
        except redis.RedisError as error:
            is_refused = isinstance(error, (redis.AuthenticationError, redis.BusyLoadingError))
            raise Failure(self.peer, error, sent and not is_refused) from error

    def call(self, *command: str) -> Any:
        """Return the reply to one command. A refusal raises Failure, too."""
        (reply,) = self.ask([command])
        if isinstance(reply, redis.RedisError):
            raise Failure(self.peer, reply)
        return reply

    def _read_reply(self) -> Any:
        try:
            return self._connection.read_response()
        except redis.ResponseError as refusal:
            return refusal

    def close(self) -> None:
        """End the connection."""
        self._connection.disconnect()


def call(peer: Peer, seconds: float, *command: str) -> Any:
    """Run one command on a new connection."""
    session = Session(peer, seconds)
    try:
        return session.call(*command)
    finally:
        session.close()


def change_users(peer: Peer, seconds: float, *commands: Command) -> None:
    """Run ACL commands on one server, and keep their result for its next start."""
    with closing(Session(peer, seconds)) as session:
        for command in commands:
            session.call(*command)
        if session.call("CONFIG", "GET", "aclfile")[1]:
            session.call("ACL", "SAVE")
        else:
            session.call("CONFIG", "REWRITE")
