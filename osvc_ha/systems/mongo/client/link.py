"""One short conversation with one mongod: ``session``. pymongo is imported here alone, and none of its exceptions leaves."""

from __future__ import annotations

import contextlib
import os
import re
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any
from urllib.parse import quote

from osvc_ha.machine import distance
from osvc_ha.machine.extras import preload
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.round_trips import NEAR

from . import kept
from .aside import Aside
from .parts import AUTHENTICATION_FAILED, Fault, Peer, Trouble
from .reaching import knock, listens, unreached

__all__ = ["Fault", "Peer", "Session", "Trouble", "is_writable", "listens", "options_of", "session", "unreached"]

LOOK_SECONDS = 2.0
# Round trips until a new client has logged in, with TLS; and for one command, which may wait for another member.
TO_BEGIN, TO_ASK = 11, 2
# Connections of a kept client.
AT_ONCE = 6
# pymongo says why (TLS that fails, one that hangs up) only when it gives up the selection of a server, which it notices up to half a
# second late (MIN_HEARTBEAT_INTERVAL).
LAST_WORDS_SECONDS = 0.7

# https://github.com/mongodb/mongo/blob/master/src/mongo/base/error_codes.yml
NOT_YET_INITIALIZED = 94
NO_REPLICATION = 76
COMMAND_NOT_FOUND = 59
HANDLES = "/proc/self/fd/"
SHORT = re.compile(HANDLES + r"\d+/[\w.-]+")


class Session:
    """Commands to one mongod until a deadline. Each raises Trouble. reused: its client was kept. broken: a connection has failed."""

    def __init__(self, peer: Peer, client: Any, aside: Aside, seconds: float, give_up: float, reused: bool = False) -> None:
        self.peer, self._client, self._aside, self._seconds, self._give_up = peer, client, aside, seconds, give_up
        self._reused, self.broken = reused, False

    def ask(self, command: str, argument: object = 1, database: str = "admin", **more: Any) -> Mapping[str, Any]:
        """A command and its reply."""
        self._give_up = distance.allow(self._give_up, TO_ASK, self.peer.host)
        left = self._give_up - time.monotonic()
        if left <= 0:
            raise Trouble(Fault.SILENT, f"{self.peer}: {command}: no time left to ask")
        try:
            return self._aside.do(lambda: self._command(command, argument, database, more), left + LAST_WORDS_SECONDS)
        except TimeoutError as late:
            self.broken = True
            raise Trouble(Fault.SILENT, f"{self.peer}: {command}: no answer within {self._seconds:g} s") from late
        except Trouble as trouble:
            self.broken |= trouble.fault is not Fault.COMMAND
            raise

    def together(self, jobs: Sequence[Callable[[Session], None]]) -> None:
        """Questions whose order does not matter. A kept client has a connection for each, so all take one round trip."""

        def beside(job: Callable[[Session], None]) -> None:
            aside = Aside()
            talk = Session(self.peer, self._client, aside, self._seconds, self._give_up)
            try:
                job(talk)
            finally:
                self.broken |= talk.broken
                aside.end()

        if self._reused:
            of_each(beside, jobs)
        else:
            for job in jobs:
                job(self)

    def hello(self) -> Mapping[str, Any]:
        """Its reply to the one question that needs no login."""
        try:
            return self.ask("hello")
        except Trouble as trouble:
            # 4.4.2 brought it.
            if trouble.code != COMMAND_NOT_FOUND:
                raise
        return self.ask("isMaster")

    def _command(self, command: str, argument: object, database: str, more: Mapping[str, Any]) -> Mapping[str, Any]:
        from bson.errors import BSONError
        from pymongo.errors import PyMongoError

        try:
            reply: Mapping[str, Any] = self._client.get_database(database).command(command, argument, **more)
        except PyMongoError as error:
            raise _trouble(self.peer, command, error) from error
        except (BSONError, OSError) as error:
            raise Trouble(Fault.SILENT, f"{self.peer}: {command}: {error}") from error
        return reply


def is_writable(hello: Mapping[str, Any]) -> bool:
    """Does it say, to ``hello`` or to isMaster, that it is the primary and takes writes?"""
    return bool(hello.get("isWritablePrimary", hello.get("ismaster")))


@contextlib.contextmanager
def session(peer: Peer, seconds: float = LOOK_SECONDS, login: bool = True) -> Iterator[Session]:
    """A conversation that is over after so many seconds and its round trips, but for the last words of a command that failed.

    Trouble when it cannot begin.

    Neither pymongo's deadlines nor the resolver's are that: each begins anew with each address, connection and command. So all is done by
    a thread of its own. login: with the user's name and password, if there is one.
    """
    preload("pymongo")
    give_up, aside, ends = time.monotonic() + seconds, Aside(), contextlib.ExitStack()
    try:
        # pymongo tries a refused port again and again until its deadline: one member down would make each look as long as that.
        knock(peer, aside, give_up)
        if login and peer.username and peer.no_login:
            raise Trouble(Fault.LOGIN, f"{peer}: {peer.no_login}")
        give_up = distance.allow(give_up, TO_BEGIN, peer.host)
        keeps = seconds <= LOOK_SECONDS and distance.round_trip(peer.host) > NEAR
        old = kept.take(peer) if keeps else None
        keeps = keeps and (login or old is not None or not peer.username)
        patience = distance.allow(LOOK_SECONDS, TO_BEGIN, peer.host) if keeps else max(0.05, give_up - time.monotonic())
        one = old or kept.Kept(peer, _client(peer, ends.enter_context(_place(peer)), patience, login, keeps), time.monotonic())
    except Trouble:
        distance.note_silence(peer.host)
        aside.end(ends.close)
        raise
    talk = Session(peer, one.client, aside, seconds, give_up, old is not None)
    try:
        yield talk
    finally:
        if keeps and not talk.broken:
            kept.give_back(one)
        else:
            # That asks the server to forget our sessions, and waits for it.
            ends.callback(one.client.close)
        aside.end(ends.close)


@contextlib.contextmanager
def _place(peer: Peer) -> Iterator[str]:
    """How a URI names it. A socket by a short path: pymongo gives the path to TLS as a host name, whose parts may have 63 characters."""
    if not peer.host.startswith("/"):
        yield str(peer)
        return
    folder, name = os.path.split(peer.host)
    try:
        handle = os.open(folder, os.O_PATH)
    except OSError as error:
        raise Trouble(Fault.SILENT, f"{peer}: {error.strerror}") from error
    try:
        yield quote(f"{HANDLES}{handle}/{name}", safe="")
    finally:
        os.close(handle)


def _client(peer: Peer, place: str, seconds: float, login: bool, keeps: bool) -> Any:
    import pymongo
    from pymongo.errors import ConfigurationError, PyMongoError

    # The pool is filled in the background, so that a takeover waits for no login.
    more = dict.fromkeys(("minPoolSize", "maxPoolSize", "maxConnecting"), AT_ONCE) if keeps else {}
    try:
        return pymongo.MongoClient(f"mongodb://{place}/", **{**options_of(peer, seconds, login), **more})
    except (ConfigurationError, PyMongoError, OSError, ValueError) as error:
        raise Trouble(Fault.TLS if peer.tls else Fault.COMMAND, f"{peer}: {error}") from error


def options_of(peer: Peer, seconds: float, login: bool) -> Mapping[str, Any]:
    """For a MongoClient."""
    import pymongo

    milliseconds = max(1, int(seconds * 1000))
    options: dict[str, Any] = {
        "directConnection": True,
        "appname": "osvc_ha",
        "serverSelectionTimeoutMS": milliseconds,
        "connectTimeoutMS": milliseconds,
        "socketTimeoutMS": milliseconds,
        # One look needs no second opinion: no repeated reads, no streaming monitor with its extra connection (an option since 4.6).
        "retryReads": False,
        "retryWrites": False,
        **({"serverMonitoringMode": "poll"} if pymongo.version_tuple >= (4, 6) else {}),
        "maxPoolSize": 1,
        # Without it, a command to a secondary through a direct connection would be refused before 4.4.
        "readPreference": "primaryPreferred",
    }
    if login and peer.username:
        options.update(username=peer.username, password=peer.password, authSource=peer.auth_source)
    if peer.tls is not None:
        ca, certificate, _ = peer.tls
        options.update(tls=True, **({"tlsCAFile": ca} if ca else {}), **({"tlsCertificateKeyFile": certificate} if certificate else {}))
        # No certificate names a socket, and only mongod's own account could have made another.
        options["tlsAllowInvalidHostnames"] = peer.host.startswith("/")
    return options


def _trouble(peer: Peer, command: str, error: Exception) -> Trouble:
    from pymongo.errors import OperationFailure, ServerSelectionTimeoutError

    said, told = f"{peer}: {command}: ", getattr(error, "details", None)
    # A primary that is none any more is an error of the connection there, and has the reply with it all the same.
    if isinstance(error, OperationFailure) or (isinstance(told, Mapping) and told):
        details = told if isinstance(told, Mapping) else {}
        code = int(details.get("code") or getattr(error, "code", 0) or 0)
        words = str(details.get("errmsg") or error)
        return Trouble(Fault.LOGIN if code == AUTHENTICATION_FAILED else Fault.COMMAND, said + words, code)
    words = SHORT.sub(peer.host, str(error).partition(", Timeout:")[0].partition(" (configured timeouts")[0])
    if peer.tls is not None and isinstance(error, ServerSelectionTimeoutError) and "SSL" in words:
        return Trouble(Fault.TLS, said + words)
    return Trouble(Fault.SILENT, said + words)
