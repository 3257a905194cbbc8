"""One short conversation with one mongod: ``session``. pymongo is imported here alone, and none of its exceptions leaves."""

from __future__ import annotations

import contextlib
import errno
import os
import queue
import re
import socket
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum
from typing import Any, NamedTuple
from urllib.parse import quote

from osvc_ha.cluster.addresses import is_loopback
from osvc_ha.machine import distance
from osvc_ha.machine.extras import preload
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.round_trips import NEAR
from osvc_ha.planner.values import Tls

# Whom a conversation is with, and what may go wrong in it.

# https://github.com/mongodb/mongo/blob/master/src/mongo/base/error_codes.yml
UNAUTHORIZED = 13
AUTHENTICATION_FAILED = 18
DENIED = frozenset({UNAUTHORIZED, AUTHENTICATION_FAILED})
# pymongo's words.
HUNG_UP = "connection closed"


class Fault(Enum):
    """Why there is no answer. REFUSED alone means that nothing runs there."""

    REFUSED = "refused"
    UNRESOLVED = "unresolved"
    SILENT = "silent"
    TLS = "tls"
    LOGIN = "login"
    COMMAND = "command"


class Trouble(HaError):
    """What went wrong in a conversation. words: the server's own. code: the server's number for it, 0 when it said none."""

    def __init__(self, fault: Fault, words: str, code: int = 0) -> None:
        super().__init__(words)
        self.fault = fault
        self.words = words
        self.code = code

    @property
    def hung_up(self) -> bool:
        """It accepted the connection and ended it without a word: a mongod that ends, or one with TLS that was asked without."""
        return self.fault is Fault.SILENT and HUNG_UP in self.words

    @property
    def denied(self) -> bool:
        """It is there, and does not let us in."""
        return self.fault in (Fault.LOGIN, Fault.TLS) or self.code in DENIED


@dataclass(frozen=True)
class Peer:
    """Whom to ask, and as whom. host: also the path of a unix socket, then with port 0.

    tls: its cert has the key, too; None for no TLS.
    no_login: why there is no password to log in with, or "".
    """

    host: str
    port: int
    username: str = ""
    password: str = field(default="", repr=False)
    auth_source: str = "admin"
    tls: Tls | None = None
    no_login: str = ""

    @property
    def local(self) -> bool:
        """Does mongod take us for somebody at its own machine?"""
        return self.host.startswith("/") or is_loopback(self.host)

    def __str__(self) -> str:
        if self.host.startswith("/"):
            return self.host
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


# A thread for what cannot be told to stop: a resolver that hangs, a library that waits. Who asks it waits no longer than it wants.


class Aside:
    """One thread, which does one thing after the other. It is left behind when somebody has waited long enough, and ends on its own."""

    def __init__(self) -> None:
        self._jobs: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        threading.Thread(target=self._work, daemon=True).start()

    def _work(self) -> None:
        while (job := self._jobs.get()) is not None:
            job()

    def do[ResultT](self, job: Callable[[], ResultT], seconds: float) -> ResultT:
        """Return what it returns, or the HaError that it raises; TimeoutError after so many seconds."""
        reported: queue.SimpleQueue[tuple[ResultT | None, HaError | None]] = queue.SimpleQueue()

        def run() -> None:
            try:
                reported.put((job(), None))
            except HaError as error:
                reported.put((None, error))

        self._jobs.put(run)
        try:
            result, error = reported.get(timeout=max(0.0, seconds))
        except queue.Empty as late:
            raise TimeoutError from late
        if error is not None:
            raise error
        return result  # type: ignore[return-value]

    def end(self, last: Callable[[], None] | None = None) -> None:
        """End after all that it was given, and this. Nobody waits for it."""
        if last is not None:
            self._jobs.put(last)
        self._jobs.put(None)


# Clients of far members, kept between two conversations: a new one takes six round trips until it has logged in.

# An open connection does not notice that its login has been changed.
OLDEST_SECONDS = 3600.0


class Kept(NamedTuple):
    """A MongoClient that has logged in, and when it was made."""

    peer: Peer
    client: Any
    made: float


_idle: list[Kept] = []
_lock = threading.Lock()


def take(peer: Peer) -> Kept | None:
    """Return one that nobody else uses.

    One that has lost its server would wait half a second before it looks for it again, so it is closed.
    """
    with _lock:
        spent = [pooled for pooled in _idle if time.monotonic() - pooled.made > OLDEST_SECONDS or not pooled.client.nodes]
        _idle[:] = [pooled for pooled in _idle if not any(pooled is other for other in spent)]
        found = next((_idle.pop(number) for number, pooled in enumerate(_idle) if pooled.peer == peer), None)
    for closing in spent:
        threading.Thread(target=closing.client.close, daemon=True).start()
    return found


def give_back(pooled: Kept) -> None:
    """Keep a client for reuse, after a conversation without trouble."""
    with _lock:
        _idle.append(pooled)


# Does a mongod's port take connections? That also measures how far it is.


def listens(peer: Peer, seconds: float = 0.5) -> bool:
    """Does anything accept connections there?"""
    trouble = unreached(peer, seconds)
    return trouble is None or trouble.fault not in (Fault.REFUSED, Fault.UNRESOLVED)


def unreached(peer: Peer, seconds: float = 0.5) -> Trouble | None:
    """Return why no connection gets there; None when one does."""
    aside = Aside()
    try:
        probe(peer, aside, time.monotonic() + seconds)
    except Trouble as trouble:
        return trouble
    finally:
        aside.end()
    return None


def probe(peer: Peer, aside: Aside, give_up: float) -> None:
    """Try a connection, and its end; of several addresses the first that takes one. Trouble when there is none by then."""
    began = time.monotonic()
    try:
        places = aside.do(lambda: _addresses(peer), give_up - began)
    except TimeoutError as late:
        words = f"{peer}: no answer within {give_up - began:.3g} s: the name {peer.host} does not resolve here"
        raise Trouble(Fault.UNRESOLVED, words) from late
    give_up = distance.allow(give_up, 1.5, peer.host)
    try:
        aside.do(lambda: _connect(peer, places, give_up), give_up - time.monotonic())
    except TimeoutError as late:
        raise Trouble(Fault.SILENT, f"{peer}: timed out") from late


def _addresses(peer: Peer) -> list[tuple[int, Any]]:
    """(family, where) for a socket."""
    if peer.host.startswith("/"):
        return [(socket.AF_UNIX, peer.host)]
    try:
        return [(family, where) for family, _, _, _, where in socket.getaddrinfo(peer.host, peer.port, type=socket.SOCK_STREAM)]
    except (socket.gaierror, UnicodeError) as error:
        words = error.strerror if isinstance(error, OSError) else error
        raise Trouble(Fault.UNRESOLVED, f"{peer}: {words}: the name {peer.host} does not resolve here") from error


def _connect(peer: Peer, places: Sequence[tuple[int, Any]], give_up: float) -> None:
    refused: OSError | None = None
    for number, (family, where) in enumerate(places):
        try:
            with socket.socket(family) as probe:
                # So that one which leads nowhere leaves time for the next.
                probe.settimeout(max(0.01, (give_up - time.monotonic()) / (len(places) - number)))
                probe.connect(where)
                distance.note(peer.host, distance.of_connection(probe))
                return
        except OSError as error:
            refused = error
    assert refused is not None
    # A host without the port refuses; a host that is gone, or a firewall, says nothing or that there is no way.
    fault = Fault.REFUSED if refused.errno in (errno.ECONNREFUSED, errno.ENOENT) else Fault.SILENT
    raise Trouble(fault, f"{peer}: {refused.strerror or refused}") from refused


__all__ = ["Fault", "Peer", "Session", "Trouble", "is_writable", "listens", "options_of", "session", "unreached"]

LOOK_SECONDS = 2.0
# Round trips until a new client has logged in, with TLS; and for one command, which may wait for another member.
TO_BEGIN = 11
TO_ASK = 2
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
        self.peer = peer
        self._client = client
        self._aside = aside
        self._seconds = seconds
        self._give_up = give_up
        self._reused = reused
        self.broken = False

    def ask(self, command: str, argument: object = 1, database: str = "admin", **more: Any) -> Mapping[str, Any]:
        """Return a command and its reply."""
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

    def write(self, command: str, collection: str, database: str, **more: Any) -> None:
        """Insert, update or delete. Such a command reports a refused document in a reply that is ok."""
        for error in self.ask(command, collection, database, **more).get("writeErrors", ()):
            raise Trouble(Fault.COMMAND, f"{self.peer}: {command}: {error['errmsg']}", error["code"])

    def together(self, jobs: Sequence[Callable[[Session], None]]) -> None:
        """Send questions whose order does not matter. A kept client has a connection for each, so all take one round trip."""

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
        """Return its reply to the one question that needs no login."""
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
    """Yield a conversation that is over after so many seconds and its round trips, but for the last words of a command that failed.

    Trouble when it cannot begin.

    Neither pymongo's deadlines nor the resolver's are that: each begins anew with each address, connection and command. So all is done by
    a thread of its own. login: with the user's name and password, if there is one.
    """
    preload("pymongo")
    give_up = time.monotonic() + seconds
    aside = Aside()
    ends = contextlib.ExitStack()
    try:
        # pymongo tries a refused port again and again until its deadline: one member down would make each check as long as that.
        probe(peer, aside, give_up)
        if login and peer.username and peer.no_login:
            raise Trouble(Fault.LOGIN, f"{peer}: {peer.no_login}")
        give_up = distance.allow(give_up, TO_BEGIN, peer.host)
        keeps = seconds <= LOOK_SECONDS and distance.round_trip(peer.host) > NEAR
        old = take(peer) if keeps else None
        keeps = keeps and (login or old is not None or not peer.username)
        patience = distance.allow(LOOK_SECONDS, TO_BEGIN, peer.host) if keeps else max(0.05, give_up - time.monotonic())
        pooled = old or Kept(peer, _client(peer, ends.enter_context(_name_in_uri(peer)), patience, login, keeps), time.monotonic())
    except Trouble:
        distance.note_silence(peer.host)
        aside.end(ends.close)
        raise
    talk = Session(peer, pooled.client, aside, seconds, give_up, old is not None)
    try:
        yield talk
    finally:
        if keeps and not talk.broken:
            give_back(pooled)
        else:
            # That asks the server to forget our sessions, and waits for it.
            ends.callback(pooled.client.close)
        aside.end(ends.close)


@contextlib.contextmanager
def _name_in_uri(peer: Peer) -> Iterator[str]:
    """Yield its name in a URI. A socket gets a short path: pymongo gives it to TLS as a host name, whose parts may have 63 characters."""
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
    """Return the options for a MongoClient."""
    import pymongo

    milliseconds = max(1, int(seconds * 1000))
    options: dict[str, Any] = {
        "directConnection": True,
        "appname": "osvc_ha",
        "serverSelectionTimeoutMS": milliseconds,
        "connectTimeoutMS": milliseconds,
        "socketTimeoutMS": milliseconds,
        # One check needs no second opinion: no repeated reads, no streaming monitor with its extra connection (an option since 4.6).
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

    said = f"{peer}: {command}: "
    reported = getattr(error, "details", None)
    # A primary that is none any more is an error of the connection there, and has the reply with it all the same.
    if isinstance(error, OperationFailure) or (isinstance(reported, Mapping) and reported):
        details = reported if isinstance(reported, Mapping) else {}
        code = int(details.get("code") or getattr(error, "code", 0) or 0)
        words = str(details.get("errmsg") or error)
        return Trouble(Fault.LOGIN if code == AUTHENTICATION_FAILED else Fault.COMMAND, said + words, code)
    words = SHORT.sub(peer.host, str(error).partition(", Timeout:")[0].partition(" (configured timeouts")[0])
    if peer.tls is not None and isinstance(error, ServerSelectionTimeoutError) and "SSL" in words:
        return Trouble(Fault.TLS, said + words)
    return Trouble(Fault.SILENT, said + words)
