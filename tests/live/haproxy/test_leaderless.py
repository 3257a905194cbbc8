"""A client of a listener without a leader waits, or goes through another node. No follower runs in any of these tests."""

from __future__ import annotations

import socket
import struct
from dataclasses import replace

import pytest

from osvc_ha.admin.operations.asking import ask_services
from osvc_ha.cli.serving import judge
from osvc_ha.cluster.types import Object
from osvc_ha.lab.processes import wait_until
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.sentinel.listeners import make_group_id
from osvc_ha.systems.haproxy import SYSTEM

PATIENCE = 30.0
BACKEND = f"l4:prod:svc:cache:main:rw:{make_group_id('prod/svc/cache', 'cache')}"


def serving(make_front, group, port, labels=None, **keywords):
    front = make_front(**keywords)
    front.service("cache", port, "redis", target_port=group.port, sentinel_port=group.sentinel_port, **labels or {})
    front.start()
    wait_until("the master is in use", lambda: front.rows()[BACKEND, "n3"]["status"] == "UP", PATIENCE)
    return front


def without_leader(front, state="maint"):
    assert front.say(f"set server {BACKEND}/n3 state {state}").strip() == ""


def test_the_status_calls_a_listener_down_that_accepts_clients_and_serves_none(make_front, group, ports):
    """The agent calls every instance up all the while."""
    front = serving(make_front, group, next(ports), leader_wait="0")

    def judge_cache():
        cluster = front.cluster
        ingress = Object("prod/svc/ingress", ("n1",), {}, config={"app#1": {"type": "hahaproxy"}})
        answers = ask_services(replace(cluster, objects={**cluster.objects, ingress.path: ingress}), ["prod/svc/cache"], front.host)
        states, reasons = judge(cluster, ["prod/svc/cache"], {}, (), {}, answers)
        return states["prod/svc/cache"], [reason.why.partition(" does not serve clients there")[1] for reason in reasons if reason.node]

    assert judge_cache() == ("serving", [])
    without_leader(front)
    assert judge_cache() == ("down", [" does not serve clients there"])


def test_clients_wait_for_the_leader_and_one_that_gave_up_writes_nothing(make_front, group, ports, session_of):
    """Its command could overtake the one that it sends next."""
    port = next(ports)
    front = serving(make_front, group, port, leader_wait="60")
    without_leader(front)
    clients = [session_of(front.addresses["n1"], port) for _ in range(100)]
    for client in clients:
        client.peer.sendall(b"INCR waited\r\n")
    wait_until("all wait", lambda: front.rows()[BACKEND, "BACKEND"]["scur"] == "100", PATIENCE)
    clients.pop().close()
    wait_until("one has left", lambda: front.rows()[BACKEND, "BACKEND"]["scur"] == "99", PATIENCE)
    without_leader(front, "ready")
    assert sorted(int(client.peer.recv(100)[1:]) for client in clients) == list(range(1, 100))
    assert group.ask("n3", "GET waited") == "$2\r\n99\r\n"
    for client in clients:
        client.close()


def test_the_wait_ends(make_front, group, ports, ask):
    """And the status still says that the listener has no leader."""
    port = next(ports)
    front = make_front(leader_wait="1")
    # The checks have to fail for real: one that is under way would undo `set server … health down`, even after `disable health`.
    front.service("cache", port, "redis", target_port=next(ports), sentinel_port=group.sentinel_port)
    front.start()
    wait_until("no leader", lambda: all(front.rows()[BACKEND, node]["status"] == "DOWN" for node in front.addresses), PATIENCE)
    assert ask(front.addresses["n1"], port, "PING") == ""
    assert int(front.rows()[BACKEND, "BACKEND"]["wretr"]) + int(front.rows()[BACKEND, "BACKEND"]["wredis"]) >= 20
    wait_until("the warning", lambda: "clients are refused: n1, n2, n3 fail" in str(front.health().lines), PATIENCE)


def header(client: str, backend: str) -> bytes:
    """PROXY, version 2, with the backend as the unique id."""
    body = socket.inet_aton(client) + socket.inet_aton("127.0.0.1") + struct.pack("!HHBH", 1, 1, 5, len(backend)) + backend.encode()
    return b"\r\n\r\n\0\r\nQUIT\n\x21\x11" + struct.pack("!H", len(body)) + body


@pytest.fixture
def relay(make_front, group, ports):
    """n1, whose listener allows one network. ``ping`` is a connection to its relay."""
    port = next(ports)
    front = serving(make_front, group, next(ports), {"allow": "10.1.0.0/16"}, relay_port=str(port), leader_wait="10")

    def ping(source, client="10.1.2.3", backend=BACKEND):
        try:
            with socket.create_connection((front.addresses["n1"], port), PATIENCE, (source, 0)) as peer:
                peer.sendall(header(client, backend) + b"PING\r\n")
                return peer.recv(100)
        except ConnectionError:
            return b""

    front.ping = ping
    return front


def test_the_relay_serves_nodes_alone_and_keeps_the_allow_list(relay, net):
    """No other backend can be named."""
    node = relay.addresses["n2"]
    assert relay.ping(node) == b"+PONG\r\n"
    assert relay.ping(net.addresses[5]) == relay.ping(node, client="10.2.0.1") == relay.ping(node, backend="successor") == b""
    assert relay.health().lines == ()


def test_the_relay_gives_no_second_hop_and_no_replica_after_a_reload(relay, ports):
    """Its servers have no state of their own, and would start as up."""
    relay.say(f"set server via:{BACKEND}/n2 health up")
    without_leader(relay)
    assert relay.ping(relay.addresses["n2"]) == b""
    without_leader(relay, "ready")
    wait_until("the master is in use", lambda: relay.rows()[f"via:{BACKEND}", "n2"]["status"] == "DOWN" and "n3" in relay.up(), PATIENCE)
    worker = relay.worker()
    relay.service("web", next(ports), "tcp", target_port=1)
    relay.follow()
    up = {key for key, row in relay.rows().items() if key[0].endswith(BACKEND) and key[1] != "BACKEND" and row["status"].startswith("UP")}
    assert relay.worker() != worker and up == {(BACKEND, "n3"), (f"relay:{BACKEND}", "n3")}


@pytest.mark.parametrize("check", ["mongo-primary", "patroni", "patroni-replica", "redis-replica", "redis"])
@pytest.mark.parametrize("wait", ["0", "10"])
def test_haproxy_takes_every_kind_of_leader_far_apart(make_front, ports, check, wait):
    """With TLS, the relay and the longest round trip."""
    front = make_front(relay_port="21999", leader_wait=wait, check_interval="")
    front.service("db", 21998, check, target_port=1, check_tls="true")
    far = replace(SYSTEM, observe=lambda *given: replace(SYSTEM.observe(*given), round_trip=500))
    far = replace(far, plan=lambda *given: tuple(step for step in SYSTEM.plan(*given) if step.do != "start"))
    assert reconcile(far, front.config, front.cluster, Verb.START, front.host).notes == ()
    text = front.config.config_file.read_text()
    # Three round trips for the handshake, beside check_interval. With Sentinels that is half of check_timeout, which has three more.
    assert f"inter {1500 + (1250 if 'redis' in check else 200)}ms" in text and "via.n2" in text


def test_an_ingress_with_a_relay_starts_again_after_a_stop(make_front, group, ports):
    """The state file that it has left names every kind of backend, and is not taken for that of another program."""
    front = serving(make_front, group, next(ports), relay_port=str(next(ports)), leader_wait="10")
    front.service("web", next(ports), "tcp", target_port=1)
    front.follow()
    front.do(Verb.STOP)
    front.start()
    wait_until("the master is in use", lambda: front.rows()[BACKEND, "n3"]["status"] == "UP", PATIENCE)
