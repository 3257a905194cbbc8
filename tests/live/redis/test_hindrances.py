"""A handover that something holds up: a HAProxy that hangs, clients that block for ever."""

import socket
import threading

import pytest

from osvc_ha.planner.types import Verb
from osvc_ha.plugins.sentinel.listeners import make_group_id

BACKEND = f"l4:prod:svc:grp:main:rw:{make_group_id('prod/svc/grp', 'grp')}"
STATE = f"1\n# be_id be_name srv_id srv_name\n3 {BACKEND} 1 n1\n3 {BACKEND} 2 n2\n3 {BACKEND} 3 n3\n".encode()


@pytest.fixture
def hung_proxy(tmp_path):
    """A runtime socket that shows its servers, and then accepts every grant and never answers; yields its path."""
    path = str(tmp_path / "h.sock")
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(path)
        listener.listen()
        threading.Thread(target=_hang, args=(listener,), daemon=True).start()
        yield path


def _hang(listener):
    held = []
    while True:
        try:
            peer, _ = listener.accept()
        except OSError:
            return
        if peer.recv(1000).startswith(b"show"):
            peer.sendall(STATE)
            peer.close()
        else:
            held.append(peer)


@pytest.mark.parametrize("doors", (1, 3))
def test_a_haproxy_that_hangs_does_not_outlast_the_pause(running, writer, hung_proxy, doors):
    """However many HAProxies hang, the handover ends well, and no acknowledged write is lost."""
    running.leaving = {"n1"}
    with writer(running) as load:
        steps = running.reconcile("n1", Verb.STOP, haproxy_socket=" ".join([hung_proxy] * doors)).steps
        running.placed.discard("n1")
        load.progress()
    assert [step.do for step in steps].count("door") == doors
    assert load.lost() == set()


@pytest.mark.parametrize(
    "command", (("BLPOP", "queue", "0"), ("XREAD", "BLOCK", "0", "STREAMS", "log", "$")), ids=lambda command: command[0]
)
@pytest.mark.timeout(55, func_only=True)
def test_clients_that_block_for_ever_do_not_hold_up_a_handover(running, command):
    """Clients wait in a blocking command, and wait again whenever they are cut: STOP lingers for them, but not until the pause ends."""
    end = threading.Event()
    blocked = [threading.Thread(target=_block, args=(running, command, end), daemon=True) for _ in range(3)]
    for thread in blocked:
        thread.start()
    running.eventually(lambda: "blocked_clients:3" in running.server("n1", "INFO", "clients"), 20)
    running.leaving = {"n1"}
    running.reconcile("n1", Verb.STOP, handover_timeout="60")
    end.set()
    for thread in blocked:
        thread.join(5)
    assert running.master() in ("n2", "n3")


def _block(group, command, end):
    while not end.is_set():
        try:
            with socket.create_connection((group.addresses["n1"], group.port), 1) as client:
                client.settimeout(1)
                client.sendall(" ".join(command).encode() + b"\r\n")
                while not end.is_set() and client.recv(1000):
                    pass
        except OSError:
            end.wait(0.01)
