"""Several services with TLS on one port of a real HAProxy: each client reaches the one that it names."""

from __future__ import annotations

import contextlib
import dataclasses
import os
import shutil
import socket
import ssl
import subprocess
from collections.abc import Callable, Iterator

import pytest

from osvc_ha.lab.mongo_program import find_mongod, why_no_mongod
from osvc_ha.lab.processes import listening, wait_until
from osvc_ha.planner.reconcile import reconcile, status
from osvc_ha.planner.types import Verb
from osvc_ha.systems.haproxy import SYSTEM
from tests.support.stores.mongods import SMALL

PATIENCE = 30.0


@pytest.fixture(scope="module")
def redis(servers, addresses, ports, certificate) -> Callable[[str], int]:
    """``redis(name)``: the port of a Redis with TLS on n1 that knows its name."""
    made: dict[str, int] = {}

    def start(name: str) -> int:
        if name not in made:
            port, address = next(ports), addresses["n1"]
            files = [word for kind in ("cert", "key", "ca-cert") for word in (f"--tls-{kind}-file", certificate)]
            argv = ["redis-server", "--port", "0", "--tls-port", str(port), "--bind", address, "--tls-auth-clients", "no", "--save", ""]
            home = servers.directory / f"named-{name}"
            home.mkdir()
            server = servers.start(f"redis {name}", [*argv, "--dir", str(home), *files])
            server.await_ready(lambda: listening(address, port))
            assert ask(address, port, "", "SET who", name) == "OK"
            made[name] = port
        return made[name]

    return start


def ask(address: str, port: int, name: str, *words: str) -> str:
    """What redis-cli prints, "" when nobody answers. name: the TLS name that it asks for."""
    argv = ["redis-cli", "-h", address, "-p", str(port), "--tls", "--insecure", *(("--sni", name) if name else ())]
    done = subprocess.run([*argv, *" ".join(words).split()], capture_output=True, text=True, timeout=PATIENCE, check=False)
    return done.stdout.strip() if done.returncode == 0 else ""


@pytest.fixture
def shared(front, redis, ports):
    """A started front with three names on one port; ``who(name)`` says which Redis answers."""
    front.port = next(ports)
    for name, sni in (("a", "a.example.com"), ("b", "b.example.com"), ("rest", "*.example.com")):
        front.service(name, front.port, "tcp", target_port=redis(name), sni=sni)
    front.start()
    for name in "a", "b", "rest":
        front.await_up("n1", part=f":{name}:")
    front.who = lambda name: ask(front.addresses["n1"], front.port, name, "GET who")
    return front


def test_each_name_leads_to_its_service(shared, session_of) -> None:
    """In any case of letters, exact names before wildcards. Unknown names and clients without one are refused at once."""
    names = ("a.example.com", "B.Example.COM", "c.example.com", "deep.down.example.com")
    assert [shared.who(name) for name in names] == ["a", "b", "rest", "rest"]
    with contextlib.closing(session_of(shared.addresses["n1"], shared.port)) as silent:
        assert [shared.who(name) for name in ("example.com", "a.example.com.evil.org", "")] == ["", "", ""]
        assert not silent.is_cut(), "they are refused before an earlier client's time to say its name is over"


def test_a_name_that_comes_in_two_packets_is_read(shared, certificate) -> None:
    """As with today's long keys."""
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    coming, going = ssl.MemoryBIO(), ssl.MemoryBIO()
    tls = context.wrap_bio(coming, going, server_hostname="b.example.com")
    with socket.create_connection((shared.addresses["n1"], shared.port), PATIENCE) as raw:
        raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with pytest.raises(ssl.SSLWantReadError):
            tls.do_handshake()
        hello = going.read()
        raw.sendall(hello[:100])
        wait_until("HAProxy has the first part", lambda: "fe=port:" in shared.say("show sess"), PATIENCE)
        raw.sendall(hello[100:])
        assert raw.recv(1) == b"\x16", "the server shakes hands"


def test_the_default_gets_whoever_names_nobody(shared, redis) -> None:
    """Until its label goes."""
    shared.service("other", shared.port, "tcp", target_port=redis("other"), sni_default="true")
    shared.follow()
    shared.await_up("n1", part=":other:")
    assert [shared.who(name) for name in ("a.example.com", "example.com", "")] == ["a", "other", "other"]
    shared.objects.pop("prod/svc/other")
    shared.follow()
    assert [shared.who(name) for name in ("a.example.com", "example.com", "")] == ["a", "", ""]


def test_sessions_and_names_outlive_whatever_happens_to_the_others(shared, redis, session_of, net) -> None:
    """A service that comes, one with a typo, and one that goes change nothing for the rest, and a private one stays private."""
    shared.service("c", shared.port, "tcp", target_port=redis("c"), sni="c.example.com")
    assert [step.do for step in shared.follow().steps] == ["write", "reload"]
    shared.await_up("n1", part=":c:")
    assert [shared.who(f"{name}.example.com") for name in "abcd"] == ["a", "b", "c", "rest"]
    shared.service("b", shared.port, "tcp", target_port=redis("b"), sni="b.example.com", maxcon=5)
    assert shared.follow().steps == ()
    shared.service("c", shared.port, "tcp", target_port=redis("c"), sni="c.example.com", allow=net.addresses[9])
    shared.follow()
    shared.await_up("n1", part=":c:")
    assert [shared.who(f"{name}.example.com") for name in "abcd"] == ["a", "b", "", "rest"]


def test_what_haproxy_refuses_takes_only_its_own_name_along(shared) -> None:
    """The common frontend is made of those that are left."""

    def spoilt(config, cluster, verb):
        found = SYSTEM.desired(config, cluster, verb)
        bad = "\nbackend l4:prod:svc:b:main\n"
        texts = (one.text.replace(bad, f"{bad}    balance nonsense\n") for one in found.fragments)
        return dataclasses.replace(found, fragments=tuple(one._replace(text=text) for one, text in zip(found.fragments, texts)))

    shared.do(Verb.STOP)
    shared.do(Verb.UNPROVISION)
    system = dataclasses.replace(SYSTEM, desired=spoilt)
    reconcile(system, shared.config, shared.cluster, Verb.START, shared.host)
    shared.await_up("n1", part=":a:")
    shared.await_up("n1", part=":rest:")
    assert [shared.who(f"{name}.example.com") for name in "abc"] == ["a", "rest", "rest"]
    (line,) = status(system, shared.config, shared.cluster, shared.host).lines
    assert line.startswith("prod/svc/b:main: HAProxy refuses it: ")


@pytest.fixture(scope="module")
def mongo(servers, addresses, ports, certificate) -> int:
    """The port of a mongod with TLS on n1."""
    if why_no_mongod():
        pytest.skip(why_no_mongod())
    port, home = next(ports), servers.directory / "named-mongo"
    home.mkdir()
    argv = [find_mongod(), "--bind_ip", addresses["n1"], "--port", str(port), "--dbpath", str(home)]
    files = ["--tlsCertificateKeyFile", certificate, "--tlsCAFile", certificate]
    tls = ["--tlsMode", "requireTLS", *files, "--tlsAllowConnectionsWithoutCertificates"]
    servers.start("mongod", [*argv, *tls, *SMALL]).await_ready(lambda: listening(addresses["n1"], port), PATIENCE)
    return port


@pytest.fixture
def named_hosts(monkeypatch, addresses) -> Iterator[None]:
    """Names below example.com lead to n1, as in a zone of the cluster."""
    real = socket.getaddrinfo

    def found(host, *words, **more):
        return real(addresses["n1"] if str(host).endswith(".example.com") else host, *words, **more)

    monkeypatch.setattr(socket, "getaddrinfo", found)


def test_a_mongodb_driver_finds_its_server(shared, mongo, named_hosts) -> None:
    """By the host name in its URI."""
    import pymongo

    shared.service("docs", shared.port, "tcp", target_port=mongo, sni="docs.example.com")
    shared.follow()
    shared.await_up("n1", part=":docs:")
    uri = f"mongodb://docs.example.com:{shared.port}/?tls=true&tlsInsecure=true&directConnection=true&serverSelectionTimeoutMS=20000"
    with pymongo.MongoClient(uri) as client:
        assert client.admin.command("hello")["isWritablePrimary"]


def test_postgresql_clients_are_served_by_the_default(shared, postgres) -> None:
    """They begin TLS in their own protocol, and before that they name nobody."""
    if shutil.which("psql") is None:
        pytest.skip("psql is not installed (apt-get install postgresql)")
    _, port, home = postgres
    shared.service("db", shared.port, "postgres", target_port=port, sni_default="true")
    shared.follow()
    shared.await_up("n2", part=":db:")
    words = f"host={shared.addresses['n1']} port={shared.port} user=admin dbname=postgres sslmode=require"
    secret = {**os.environ, "PGPASSWORD": "secret"}
    sql = "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()"
    done = subprocess.run(["psql", words, "-Atc", sql], capture_output=True, text=True, timeout=PATIENCE, env=secret, check=False)
    assert (done.stdout.strip(), done.stderr) == ("t", "")
    assert shared.who("a.example.com") == "a"
