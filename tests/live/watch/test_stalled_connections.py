"""After a split, the stores' connections that would stay silent are ended, and no others."""

import ctypes
import errno
import socket
import struct
from contextlib import ExitStack

import pytest

from osvc_ha.cluster.types import Cluster, Node, Object
from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from osvc_ha.machine.hang_up import STALLED_REPEATS, can_hang_up
from osvc_ha.node.follower import probes

PEER = "127.0.89.2"
SO_ATTACH_FILTER = 26
# A program of one instruction, which takes no byte of a packet.
DROP_ALL = ctypes.create_string_buffer(struct.pack("HBBI", 6, 0, 0, 0))


def connect(stack, server, is_losing):
    near = stack.enter_context(socket.create_connection(server.getsockname(), 5))
    far = stack.enter_context(server.accept()[0])
    if is_losing:
        far.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(DROP_ALL)))
    near.sendall(b"x")
    return near


def count_repeats(connection):
    return connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 8)[2]


def read_error(connection):
    return connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)


def test_the_return_of_a_node_ends_only_the_stalled_connections_of_stores(monkeypatch):
    """A person's ssh session may have stalled too."""
    if not can_hang_up(Host()):
        pytest.skip("connections cannot be ended here")
    with ExitStack() as stack:
        store, other = (stack.enter_context(socket.create_server((PEER, 0))) for _ in range(2))
        stalled, working, foreign = connect(stack, store, True), connect(stack, store, False), connect(stack, other, True)
        wait_until("the kernel pauses", lambda: min(map(count_repeats, (stalled, foreign))) >= STALLED_REPEATS, 60)
        config = {"app#1": {"type": "haetcd", "peer_port": str(store.getsockname()[1])}}
        service = Object("prod/svc/etcd", ("n1", "n2"), {}, config=config)
        cluster = Cluster("lab", "lab", "n1", {name: Node(name, True) for name in service.scope}, {service.path: service})
        answers = probes.Answers()
        answers.note_round(0.0, ["n2"], [])
        monkeypatch.setattr(probes, "ANSWERS", answers)
        # A node on loopback is never probed.
        monkeypatch.setattr(probes, "list_places", lambda _: {"n2": other.getsockname()})
        surveyor = probes.Surveyor(lambda: None, Host())
        stack.callback(surveyor.stop)
        surveyor.follow(cluster)
        wait_until("the connection has ended", lambda: read_error(stalled) == errno.ECONNABORTED, 30)
        assert read_error(working) == read_error(foreign) == 0
