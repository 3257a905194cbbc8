"""A load balancer in front, silent sessions, names and patience of checks: what a listener says for itself, on a real HAProxy."""

from __future__ import annotations

import contextlib
import socket
import threading
from collections.abc import Iterator
from functools import partial

import pytest

from osvc_ha.lab.processes import wait_until

PATIENCE = 30.0
CLIENT = "198.51.100.7"


def answer(address: str, port: int, source: str, words: str) -> str:
    """What a client at ``source`` hears first; empty when it is refused."""
    try:
        with socket.create_connection((address, port), PATIENCE, (source, 0)) as peer:
            peer.sendall(words.encode())
            return peer.recv(100).decode(errors="replace")
    except OSError:
        return ""


@pytest.fixture
def hearing(addresses, ports) -> Iterator[tuple[int, list[bytes]]]:
    """The port of a server on n1 that answers everybody with OK, and what it was told first."""
    heard: list[bytes] = []
    port = next(ports)
    with socket.create_server((addresses["n1"], port)) as server:

        def serve() -> None:
            while True:
                try:
                    peer, _ = server.accept()
                except OSError:
                    return
                with peer, contextlib.suppress(OSError):
                    said = more = peer.recv(1000)
                    while more and not said.endswith(b"hello"):
                        more = peer.recv(1000)
                        said += more
                    # A check says nothing.
                    if more:
                        heard.append(said)
                        peer.sendall(b"OK")

        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        yield port, heard
        server.shutdown(socket.SHUT_RDWR)
        thread.join(PATIENCE)


def test_a_server_behind_a_broken_link_is_reached_through_another_node(make_front, hearing, ports, net) -> None:
    """n2 has an address for n1 at which nobody answers. The list of clients holds, and the server hears the client's address."""
    client, stranger, port, relay = net.addresses[3], net.addresses[4], next(ports), str(next(ports))
    target, heard = hearing
    entry, helper = (make_front(node=node, relay_port=relay) for node in ("n2", "n3"))
    entry.addresses = {**entry.addresses, "n1": net.addresses[5]}
    for front in (helper, entry):
        front.service("x", port, "tcp", up=("n1",), target_port=target, allow=client, send_proxy="true")
        front.start()
    ask = partial(answer, entry.addresses["n2"], port, words="hello")
    wait_until("the detour", lambda: "clients are sent to n3" in str(entry.health().lines) and ask(client) == "OK", PATIENCE)
    assert socket.inet_aton(client) in heard[-1] and ask(stranger) == ""
    for front in (helper, entry):
        front.service("x", port, "tcp", up=("n3",), target_port=target, allow=client, send_proxy="true")
        front.service("y", next(ports), "tcp", target_port=1)
        front.follow()
    assert ask(client) == "", "OpenSVC no longer runs it on n1, which holds after a reload, too"


def test_a_load_balancer_says_who_the_client_is_and_nobody_else_may(front, hearing, ports, net) -> None:
    """The list of clients is about those behind it, and the server hears their address."""
    balancer, stranger, port = net.addresses[3], net.addresses[4], next(ports)
    target, heard = hearing
    front.service("x", port, "tcp", target_port=target, accept_proxy=balancer, allow=CLIENT, send_proxy="true")
    front.start()
    front.await_up("n1")
    here = front.addresses["n1"]

    def proxied(client: str) -> str:
        return f"PROXY TCP4 {client} {here} 40000 {port}\r\nhello"

    assert answer(here, port, balancer, proxied(CLIENT)) == "OK"
    assert socket.inet_aton(CLIENT) in heard[-1]
    count = len(heard)
    assert answer(here, port, balancer, proxied("198.51.100.8")) == ""
    assert answer(here, port, stranger, proxied(CLIENT)) == "", "a stranger's header is not believed"
    assert len(heard) == count


def test_a_silent_session_ends_where_its_listener_says_so(front, group, ports, session_of) -> None:
    """The one beside it goes on."""
    for name, labels in (("brief", {"idle_timeout": 1}), ("usual", {})):
        front.service(name, next(ports), "tcp", target_port=group.port, **labels)
    front.start()
    front.await_up("n1", "n2", "n3", part=":brief:")
    front.await_up("n1", "n2", "n3", part=":usual:")
    ends = [int(one.config["env"]["osvc.l4.port"]) for one in front.objects.values()]
    brief, usual = (session_of(front.addresses["n1"], port) for port in ends)
    assert [one.say("PING") for one in (brief, usual)] == ["+PONG\r\n", "+PONG\r\n"]
    wait_until("it is cut", brief.is_cut, PATIENCE)
    assert usual.say("PING") == "+PONG\r\n"
