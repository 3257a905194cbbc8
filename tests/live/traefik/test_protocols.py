"""What is more than a request and its answer: WebSocket, gRPC, a sticky cookie, and TLS services on Traefik's port."""

from __future__ import annotations

import asyncio
import contextlib
import json
import socket
import ssl
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from websockets.asyncio.client import connect
from websockets.sync.server import serve

from osvc_ha.lab.processes import listening, wait_until
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.types import Verb
from osvc_ha.systems.haproxy import SYSTEM as HAPROXY

PATIENCE = 30.0
SHOP, CACHE = "shop.ha.example.com", "cache.ha.example.com"


@contextlib.contextmanager
def local_router(door, url: str, rule: str = f"Host(`{SHOP}`)", **more) -> Iterator[None]:
    """A server of this test is behind a node's Traefik."""
    file = door.dynamic / "local.yml"
    routers, services = {"local": {"rule": rule, "service": "local", **more}}, {"local": {"loadBalancer": {"servers": [{"url": url}]}}}
    door.host.replace(file, json.dumps({"http": {"routers": routers, "services": services}}), through=door.home)
    try:
        yield
    finally:
        file.unlink()


def test_a_websocket_passes_another_node_and_outlives_a_new_file(lab, doors) -> None:
    """Another service's placement change closes no connection."""
    door = doors["n3"]

    # The client with threads reads and writes one TLS connection at the same time. OpenSSL forbids that, and the request can get lost.
    async def talk() -> None:
        context = ssl.create_default_context(cafile=lab.certificate)
        async with connect(f"wss://{SHOP}/", sock=socket.create_connection((door.address, door.port)), ssl=context) as peer:
            for word in ("before", "after"):
                await peer.send(word)
                assert await asyncio.wait_for(peer.recv(), PATIENCE) == word.upper()
                lab.service(word, ["n2"])
                assert door.do(Verb.START).steps

    with serve(lambda peer: [peer.send(word.upper()) for word in peer], "127.0.0.1", 0) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        with local_router(doors["n1"], f"http://127.0.0.1:{server.socket.getsockname()[1]}"):
            lab.service("shop", ["n1"])
            door.do(Verb.START)
            wait_until("the server asks for an upgrade", lambda: door.ask(SHOP).status == 426, PATIENCE)
            asyncio.run(talk())


def test_grpc_passes_another_node_in_both_directions(lab, doors) -> None:
    """Each answer of a stream comes before the next question is sent, and the status in the trailers arrives."""
    door, server = doors["n3"], grpc.server(ThreadPoolExecutor(2))
    shout = grpc.stream_stream_rpc_method_handler(lambda words, context: (word.upper() for word in words))
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("lab", {"Shout": shout})])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    answered = threading.Event()

    def questions() -> Iterator[bytes]:
        yield b"one"
        answered.wait(PATIENCE)
        yield b"two"

    trust = grpc.ssl_channel_credentials(lab.certificate.read_bytes())
    options = [("grpc.ssl_target_name_override", SHOP), ("grpc.enable_http_proxy", 0)]
    with (
        local_router(doors["n1"], f"h2c://127.0.0.1:{port}"),
        grpc.secure_channel(f"{door.address}:{door.port}", trust, options) as channel,
    ):
        lab.service("shop", ["n1"], **{"traefik.enable": "true", "traefik.http.services.shop.loadbalancer.server.scheme": "h2c"})
        door.do(Verb.START)
        call = channel.stream_stream("/lab/Shout")
        wait_until("n3 leads to n1", lambda: call(iter(()), timeout=5).code() is grpc.StatusCode.OK, PATIENCE)
        answers = call(questions(), timeout=PATIENCE / 3)
        assert next(answers) == b"ONE"
        answered.set()
        assert list(answers) == [b"TWO"]
    server.stop(0)


def test_a_sticky_client_stays_with_its_instance(lab, containers, doors) -> None:
    """And gets the other one when its own is gone."""
    door, labels = doors["n3"], {"traefik.enable": "true", "traefik.http.services.shop.loadbalancer.sticky.cookie": "true"}
    for node in ("n1", "n2"):
        containers.run("shop", node, **labels)
    lab.service("shop", ["n1", "n2"], **labels)
    door.do(Verb.START)
    wait_until("n3 leads to both", lambda: {door.ask(SHOP).words.get("node") for _ in range(4)} == {"n1", "n2"}, PATIENCE)
    first = door.ask(SHOP)
    assert {door.ask(SHOP, Cookie=first.cookies).words["node"] for _ in range(10)} == {first.words["node"]}
    (other,) = {"n1", "n2"} - {first.words["node"]}
    containers.kill("shop", first.words["node"])
    lab.service("shop", [other], **labels)
    door.do(Verb.START)
    assert door.ask(SHOP, Cookie=first.cookies).words["node"] == other


def test_a_catch_all_router_gets_only_what_no_service_has(lab, containers, doors) -> None:
    """Neither on the client's node, nor on one that the service has left."""
    port = containers.run("rest", "nowhere", **{"traefik.enable": "false"})
    containers.run("shop", "n1")
    lab.service("shop", ["n1", "n2"])
    with contextlib.ExitStack() as stack:
        for door in doors.values():
            stack.enter_context(local_router(door, f"http://127.0.0.1:{port}", "PathPrefix(`/`)", priority=1))
            door.do(Verb.START)
            assert door.ask("other.ha.example.com").words["node"] == "nowhere"
        wait_until("n1 has it", lambda: doors["n3"].ask(SHOP).words.get("node") == "n1", PATIENCE)
        assert {doors["n3"].ask(SHOP).words.get("node") for _ in range(6)} == {"n1"}


def test_a_middleware_that_one_node_lacks_is_not_skipped(lab, containers, doors) -> None:
    """Traefik builds no router for that container. Its clients go to a node that has the middleware, if that is known to be no guard."""
    labels = {"traefik.http.routers.shop.rule": f"Host(`{SHOP}`)", "traefik.http.routers.shop.middlewares": "zip"}
    containers.run("shop", "n3", **labels)
    containers.run("shop", "n1", **labels, **{"traefik.http.middlewares.zip.compress": "true"})
    lab.service("shop", ["n1", "n3"], **labels)
    doors["n3"].do(Verb.START)
    assert "the middleware zip@docker is unknown here" in "".join(doors["n3"].health().lines)
    for door in doors.values():
        door.keywords["neutral"] = "zip@docker"
        door.do(Verb.START)
    wait_until("n1 answers for n3", lambda: doors["n3"].ask(SHOP).words.get("node") == "n1", PATIENCE)


def ping(door, client: str) -> bytes:
    """What Redis answers a client of that address through Traefik's port."""
    context = ssl.create_default_context(cafile=door.lab.certificate)
    with contextlib.suppress(OSError):
        raw = socket.create_connection((door.address, door.port), 2, (client, 0))
        with raw, context.wrap_socket(raw, server_hostname=CACHE) as peer:
            peer.sendall(b"PING\r\n")
            return peer.recv(7)
    return b""


@pytest.mark.parametrize(
    "labels",
    [
        {"traefik.tcp.routers.cache.tls.passthrough": "true", "osvc.l4.allow": "127.0.77.7 127.0.0.1"},
        {"traefik.tcp.routers.cache.tls": "true", "osvc.l4.allow": "127.0.77.7", "osvc.l4.accept_proxy": "127.0.0.0/8"},
    ],
    ids=("passthrough", "ended-by-traefik-with-proxy-header"),
)
def test_redis_shares_the_port_of_https(lab, doors, labels, tmp_path_factory) -> None:
    """Through the node's HAProxy, and only for whom its listener allows."""
    door, (listener, port), home = doors["n3"], map(str, lab.ports[2:4]), tmp_path_factory.mktemp("h")
    tls = ["0", "--tls-port", port, "--tls-cert-file", str(lab.certificate), "--tls-key-file", str(lab.key), "--tls-auth-clients", "no"]
    ports = tls if "traefik.tcp.routers.cache.tls.passthrough" in labels else [port]
    redis = lab.run.start("redis", ["redis-server", "--bind", lab.addresses["n1"], "--save", "", "--port", *ports])
    redis.await_ready(lambda: listening(lab.addresses["n1"], int(port)), PATIENCE)
    opened = {"osvc.l4.enable": "true", "osvc.l4.port": listener, "osvc.l4.target_port": port, "osvc.l4.bind": "osvc_ha_address"}
    lab.service("cache", ["n1"], env={**opened, "traefik.tcp.routers.cache.rule": f"HostSNI(`{CACHE}`)", **labels})
    lab.service("shop", [])
    config = HAPROXY.parse({"config_file": f"{home}/cfg", "runtime_dir": f"{home}/run", "bind": door.address, "maxconn": "100"})
    try:
        reconcile(HAPROXY, config, lab.cluster("n3"), Verb.START, door.host)
        door.do(Verb.START)
        wait_until("Redis answers", lambda: ping(door, "127.0.77.7") == b"+PONG\r\n", PATIENCE)
        assert ping(door, "127.0.88.8") == b""
        assert door.ask(SHOP).status == 503
    finally:
        reconcile(HAPROXY, config, lab.cluster("n3"), Verb.STOP, door.host)
        redis.terminate()
