"""A knock at a port: the node answers, and its server never hears of it."""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Iterator

import pytest

from osvc_ha.lab.processes import wait_until
from osvc_ha.machine.probes import MOST, Probe

ADDRESS = "127.0.1.79"


@pytest.fixture
def server() -> Iterator[socket.socket]:
    """A listener that accepts nobody."""
    with socket.create_server((ADDRESS, 0), backlog=0) as listener:
        listener.setblocking(False)
        yield listener


@contextlib.contextmanager
def door_to(port: int) -> Iterator[Probe]:
    """A door, closed at the end."""
    door = Probe((socket.AF_INET, (ADDRESS, port)))
    try:
        yield door
    finally:
        door.close()


def heard(door: Probe) -> float:
    """Wait for the next answer."""
    found: list[float] = []
    wait_until("an answer", lambda: (answer := door.answered()) is not None and not found.append(answer), 20, every=0.001)  # type: ignore[func-returns-value]
    return found[0]


def test_the_node_answers_and_its_server_hears_nothing(server: socket.socket) -> None:
    """No connection reaches the server, however often somebody knocks."""
    with door_to(server.getsockname()[1]) as door:
        for number in range(20):
            door.probe(float(number))
            assert heard(door) == number
    with pytest.raises(BlockingIOError):
        server.accept()


def test_a_node_whose_server_has_died_answers() -> None:
    """It refuses, and that is an answer."""
    with socket.create_server((ADDRESS, 0)) as gone:
        port = gone.getsockname()[1]
    with door_to(port) as door:
        door.probe(1.0)
        assert heard(door) == 1.0


def test_silence_is_no_answer_and_costs_few_sockets(server: socket.socket) -> None:
    """A listener whose queue is full drops requests, as a node without power does."""
    port = server.getsockname()[1]
    with contextlib.ExitStack() as guests, door_to(port) as door:
        guests.enter_context(socket.create_connection((ADDRESS, port)))
        for number in range(3 * MOST):
            door.probe(number / 100)
            assert door.answered() is None
        assert len(door._open) == MOST
        server.accept()[0].close()
        door.probe(100.0)
        assert heard(door) == 100.0
