"""A service with only osvc.l4.port, behind a real HAProxy on a node of its scope."""

from __future__ import annotations

import socket

from osvc_ha.lab.processes import wait_until

PATIENCE = 30.0


def reaches(front, port: int, server: socket.socket) -> bool:
    """Does a client of n1 arrive at this server? Connections of the health check bring no data."""
    server.settimeout(PATIENCE)
    with socket.create_connection((front.addresses["n1"], port), PATIENCE) as client:
        client.sendall(b"hello")
        while True:
            peer, _ = server.accept()
            with peer:
                peer.settimeout(PATIENCE)
                try:
                    said = peer.recv(5)
                except ConnectionResetError:
                    continue
            if said:
                return said == b"hello"


def test_one_port_serves_through_a_standby_node_and_lets_the_service_move_there(front, ports) -> None:
    """HAProxy has the port while the service runs on n2, releases it for the move, and takes it again afterwards."""
    port = next(ports)
    with socket.create_server((front.addresses["n2"], port)) as far:
        front.service("shop", port, "tcp", up=("n2",))
        front.start()
        front.await_up("n2")
        assert reaches(front, port, far)
        assert any("is a port that the service itself needs" in line for line in front.health().lines)

        front.service("shop", port, "tcp", up=("nowhere",))
        front.follow()
        wait_until("the port is free", lambda: (front.addresses["n1"], port) not in front.host.listening(), PATIENCE)
        with socket.create_server((front.addresses["n1"], port)) as near:
            front.service("shop", port, "tcp", up=("n1",))
            assert front.follow().steps == ()
            assert reaches(front, port, near)

        front.service("shop", port, "tcp", up=("n2",))
        front.follow()
        front.await_up("n2")
        assert reaches(front, port, far)


def test_no_client_is_sent_to_the_listener_itself(front, ports) -> None:
    """Not even when the server of this node has lost its state, as in a start without the state file."""
    port = next(ports)
    with socket.create_server((front.addresses["n2"], port)) as far:
        front.service("shop", port, "tcp", up=("n2",))
        front.start()
        front.say("set server l4:prod:svc:shop:main/n1 state ready")
        front.await_up("n1", "n2")
        assert all(reaches(front, port, far) for _ in range(4))
        assert front.rows()["l4:prod:svc:shop:main", "n1"]["stot"] == "0"


def test_with_a_port_of_its_own_the_listener_uses_the_server_of_this_node(front, ports) -> None:
    """After the remedy that the warning names, the saved state of that server does not keep clients away."""
    port, other = next(ports), next(ports)
    front.service("shop", port, "tcp", up=("n2",))
    front.start()
    front.service("shop", other, "tcp", up=("n1",), target_port=port)
    front.follow()
    wait_until("the port is free", lambda: (front.addresses["n1"], port) not in front.host.listening(), PATIENCE)
    with socket.create_server((front.addresses["n1"], port)) as near:
        front.await_up("n1")
        assert front.rows()["l4:prod:svc:shop:main", "n1"]["weight"] == "1"
        assert reaches(front, other, near)
