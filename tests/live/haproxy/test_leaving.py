"""Sessions end when OpenSVC says that their server has left, whether or not it ever answers again."""

from __future__ import annotations

import socket

import pytest

from osvc_ha.lab.processes import wait_until

PATIENCE = 30.0


@pytest.fixture
def silent(front, ports):
    """A service on n1 whose clients wait for an answer, as one on a node that has just lost its power does."""
    target = next(ports)
    servers = [socket.create_server((front.addresses[node], target)) for node in ("n1", "n2")]
    front.port = next(ports)
    front.target = target
    front.service("db", front.port, "tcp", up=("n1",), target_port=target)
    front.start()
    front.await_up("n1")
    yield front
    for server in servers:
        server.close()


def test_a_session_ends_with_the_placement_of_its_server(silent, session_of) -> None:
    """The client hears at once that it has to connect again; one to the new node lives on."""
    old = session_of(silent.addresses["n1"], silent.port)
    old.peer.sendall(b"query\r\n")
    wait_until("it is at n1", lambda: " srv=n1 " in silent.say("show sess"), PATIENCE)
    silent.service("db", silent.port, "tcp", up=("n2",), target_port=silent.target)
    silent.follow()
    wait_until("it is closed", old.is_cut, PATIENCE)
    silent.await_up("n2")
    new = session_of(silent.addresses["n1"], silent.port)
    wait_until("it is at n2", lambda: " srv=n2 " in silent.say("show sess"), PATIENCE)
    assert silent.follow().steps == ()
    assert not new.is_cut()


@pytest.mark.parametrize("together", [False, True])
def test_a_session_from_before_a_reload_ends_as_well(silent, ports, session_of, together) -> None:
    """The worker that carries it is told, also when the placement and the listeners change in one look."""
    old = session_of(silent.addresses["n1"], silent.port)
    wait_until("it is at n1", lambda: " srv=n1 " in silent.say("show sess"), PATIENCE)
    silent.service("more", next(ports), "tcp", target_port=silent.target)
    if not together:
        silent.follow()
        assert not old.is_cut()
    silent.service("db", silent.port, "tcp", up=("n2",), target_port=silent.target)
    silent.follow()
    wait_until("it is closed", old.is_cut, 20)


@pytest.mark.parametrize("bind", ["*", "[0:0::1],127.0.0.1"])
def test_ipv6_finds_the_same_door(make_front, ports, bind) -> None:
    """`*` is every address of both families, and an address may be spelt in any way."""
    front = make_front(bind=bind)
    target, port = next(ports), next(ports)
    with socket.create_server((front.addresses["n1"], target)):
        front.service("web", port, "tcp", up=("n1",), target_port=target)
        front.start()
        for address in ("::1", "127.0.0.1"):
            socket.create_connection((address, port), PATIENCE).close()
        assert front.health().lines == ()
        assert front.start().steps == front.follow().steps == ()
