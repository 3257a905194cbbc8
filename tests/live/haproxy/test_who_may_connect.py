"""Clients from other networks, and addresses that a node has only later, on a real HAProxy."""

from __future__ import annotations

import socket

from osvc_ha.lab.processes import wait_until

PATIENCE = 30.0


def answer(address: str, port: int, source: str) -> str:
    """What a client at ``source`` hears from a Redis; empty when it is refused."""
    try:
        with socket.create_connection((address, port), PATIENCE, (source, 0)) as peer:
            peer.sendall(b"PING\r\n")
            return peer.recv(100).decode()
    except OSError:
        return ""


def test_only_clients_of_these_networks_are_served(front, group, ports, net) -> None:
    """The others are cut off at once. A wrong value leaves it so, and the listener beside it serves everybody."""
    port, beside = next(ports), next(ports)
    friend, network, stranger = net.addresses[3], f"{net.addresses[4]}/32", net.addresses[5]
    front.service("x", port, "tcp", target_port=group.port, allow=f"{friend} {network}")
    front.service("y", beside, "tcp", target_port=group.port)
    front.start()
    front.await_up("n1", "n2", "n3", part=":x:")
    front.await_up("n1", "n2", "n3", part=":y:")

    def served() -> list[bool]:
        return [answer(front.addresses["n1"], port, one) == "+PONG\r\n" for one in (friend, net.addresses[4], stranger)]

    assert served() == [True, True, False]
    assert answer(front.addresses["n1"], beside, stranger) == "+PONG\r\n"
    front.service("x", port, "tcp", target_port=group.port, allow=f"{friend} {network} {stranger}/33")
    assert front.follow().steps == ()
    assert served() == [True, True, False]


def test_an_address_that_the_node_does_not_have_closes_nobody_else(front, group, ports, ask) -> None:
    """HAProxy starts, and serves the other listeners, and this one at its address that is there."""
    port, beside = next(ports), next(ports)
    # RFC 5737: in no network.
    front.service("x", port, "tcp", target_port=group.port, bind=f"192.0.2.1 {front.addresses['n2']}")
    front.service("y", beside, "tcp", target_port=group.port)
    front.start()
    front.await_up("n1", "n2", "n3", part=":x:")
    assert ask(front.addresses["n2"], port, "PING") == "+PONG\r\n"
    assert ask(front.addresses["n1"], port, "PING") == ""
    assert ask(front.addresses["n1"], beside, "PING") == "+PONG\r\n"
    front.service("x", port, "tcp", target_port=group.port)
    assert [step.do for step in front.follow().steps] == ["write", "reload"]
    wait_until("it has moved", lambda: ask(front.addresses["n1"], port, "PING") == "+PONG\r\n", PATIENCE)
