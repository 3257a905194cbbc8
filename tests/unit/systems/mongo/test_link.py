"""A conversation ends when its time is over, whoever it waits for: on real sockets, with no mongod."""

from __future__ import annotations

import builtins
import contextlib
import socket
import threading
import time
from collections.abc import Iterator

import pytest

from osvc_ha.systems.mongo.client import peers
from osvc_ha.systems.mongo.client.link import Aside, Fault, Peer, Trouble, listens, session, unreached
from osvc_ha.systems.mongo.client.peers import hellos
from tests.support.dns.dns_servers import free_port

SOME = 0.4


@contextlib.contextmanager
def waiting(least: float) -> Iterator[None]:
    """The code waits at least so many seconds."""
    began = time.monotonic()
    yield
    assert time.monotonic() - began >= least


@pytest.fixture
def resolver(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """A resolver that hangs until the test is over, as one does whose name server is away."""
    ended = threading.Event()

    def resolve(*asked: object, **named: object) -> None:
        ended.wait()
        raise socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    yield
    ended.set()


@pytest.fixture
def silent() -> Iterator[Peer]:
    """One that accepts connections and says nothing, as a mongod that is stopped (SIGSTOP)."""
    with socket.create_server(("127.0.0.1", 0)) as ear:
        yield Peer("127.0.0.1", ear.getsockname()[1])


def test_a_resolver_that_hangs_is_left_behind(resolver: None) -> None:
    """The time is the conversation's, not the resolver's, and the words name the name."""
    peer = Peer("db.example.com", 27017)
    with (
        waiting(SOME),
        pytest.raises(Trouble, match="the name db.example.com does not resolve here") as caught,
        session(peer, SOME),
    ):
        pass
    assert caught.value.fault is Fault.UNRESOLVED
    with waiting(SOME):
        assert not listens(peer, SOME)


def test_no_command_is_asked_when_the_time_is_over(silent: Peer) -> None:
    """The first takes it all, so the second is not even asked; and to hang up waits for nobody."""
    with waiting(SOME), session(silent, SOME) as talk:
        with pytest.raises(Trouble, match=f"hello: (no answer within {SOME:g} s|no time left|.*timed out)") as caught:
            talk.hello()
        assert caught.value.fault is Fault.SILENT
        with pytest.raises(Trouble, match="ping: no time left to ask"):
            talk.ask("ping")


def test_members_are_asked_all_at_once(silent: Peer, monkeypatch: pytest.MonkeyPatch) -> None:
    """However many are silent, it takes as long as for one of them: no question waits for the end of another."""
    together = threading.Barrier(6)

    def when_all_have_begun(*arguments: object, **keywords: object) -> object:
        together.wait(60)
        return session(*arguments, **keywords)

    monkeypatch.setattr(peers, "session", when_all_have_begun)
    with waiting(0.9):
        assert hellos({f"n{number}": silent for number in range(6)}) == {f"n{number}": {} for number in range(6)}


def test_nobody_there_is_told_from_a_name_that_is_not(host: object) -> None:
    """A refused connection says that nothing runs; an open one that something does."""
    port = free_port()
    refused, unknown = unreached(Peer("127.0.0.1", port)), unreached(Peer("nowhere.invalid", port))
    assert refused is not None and refused.fault is Fault.REFUSED
    assert unknown is not None and unknown.fault is Fault.UNRESOLVED
    with socket.create_server(("127.0.0.1", port)):
        assert unreached(Peer("127.0.0.1", port)) is None


def test_the_last_address_of_a_name_has_its_chance(monkeypatch: pytest.MonkeyPatch) -> None:
    """The first leads nowhere and takes half of the time; of two that refuse, nothing runs there."""
    with socket.create_server(("127.0.0.1", 0), backlog=0) as full, socket.create_server(("127.0.0.1", 0)) as ear:
        # A backlog that is full answers no further connection.
        waiting = [socket.socket() for _ in range(4)]
        for one in waiting:
            one.setblocking(False)
            one.connect_ex(full.getsockname())
        places = [(socket.AF_INET, socket.SOCK_STREAM, 6, "", where.getsockname()) for where in (full, ear)]
        monkeypatch.setattr(socket, "getaddrinfo", lambda *asked, **named: places)
        assert unreached(Peer("two.example.com", 1), 1.0) is None
        for one in waiting:
            one.close()


def test_what_is_left_behind_still_does_what_it_was_given() -> None:
    """One thing after the other, and then it ends."""
    aside, go, order = Aside(), threading.Event(), []
    with pytest.raises(TimeoutError):
        aside.do(lambda: order.append(go.wait(30)), 0.05)
    ended = threading.Event()
    aside.end(lambda: order.append("closed") or ended.set())  # type: ignore[func-returns-value]
    go.set()
    assert ended.wait(20) and order == [True, "closed"]


def test_a_slow_import_of_pymongo_leaves_a_conversation_its_time(monkeypatch) -> None:
    """On a busy machine the import takes longer than a look may, and the member is asked all the same."""
    plain, imports = builtins.__import__, []

    def slow(name, *more, **named):
        if name == "pymongo" and not imports:
            imports.append(name)
            time.sleep(3 * SOME)
        return plain(name, *more, **named)

    monkeypatch.setattr(builtins, "__import__", slow)
    server = socket.create_server(("127.0.0.1", 0))
    with server, pytest.raises(Trouble) as raised, session(Peer(*server.getsockname()), 2 * SOME) as talk:
        talk.hello()
    assert imports and "no time left to ask" not in raised.value.words
