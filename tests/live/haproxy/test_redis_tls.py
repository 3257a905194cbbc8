"""Redis and Sentinels that speak TLS alone and ask for a certificate: the checks show one, and clients get the master."""

from __future__ import annotations

import shutil

import pytest

from osvc_ha.lab.processes import wait_until
from osvc_ha.planner.types import Status

PATIENCE = 30.0


@pytest.fixture(scope="module")
def secured(servers, addresses, ports, make_group, certificate):
    """A group with TLS, its master on n3."""
    found = make_group(servers, addresses, next(ports), next(ports), master="n3", pem=certificate)
    found.await_synced("n1", "n2")
    return found


@pytest.fixture
def cache(front, secured, ports, certificate):
    """Its listener, not started, with the certificate where a label may name it."""
    front.port = next(ports)
    front.pem = front.credentials / "redis.pem"
    shutil.copy(certificate, front.pem)
    front.pem.chmod(0o600)
    labels = {"target_port": secured.port, "sentinel_port": secured.sentinel_port, "check_tls": "true", "check_cert": front.pem}
    readers = {"ro.port": next(ports), "ro.check": "redis-replica", "ro.check_tls": "true", "ro.target_port": secured.port}
    front.service("cache", front.port, "redis", **labels, **readers)
    front.service("web", next(ports), "tcp", target_port=secured.port)
    return front


def test_clients_get_the_master_and_follow_it(cache, secured, ask, certificate) -> None:
    """The checks of the servers and of the Sentinels' votes speak TLS with the certificate; a failover moves the door."""
    cache.start()
    cache.await_up("n3", part=":cache:main:rw:")
    cache.await_up("n1", "n2", part=":ro:ro:")
    assert cache.health().lines == ()
    assert "master" in ask(cache.addresses["n1"], cache.port, "ROLE", pem=certificate)
    secured.await_gate()
    assert secured.ask_sentinel("n1", "SENTINEL FAILOVER cache") == "+OK\r\n"
    wait_until("another one is used", lambda: cache.up(":cache:main:rw:") in (("n1",), ("n2",)), PATIENCE)
    wait_until("it is the master", lambda: "master" in ask(cache.addresses["n1"], cache.port, "ROLE", pem=certificate), PATIENCE)


@pytest.mark.parametrize(
    ("spoilt", "said"),
    [
        (lambda pem: pem.unlink(), "no such file in credentials_dir; it should hold a certificate and its key, as PEM, mode 0600"),
        (lambda pem: pem.chmod(0o640), "others than its owner can use it (mode 0640); chmod 0600, and make a new one"),
        (lambda pem: pem.write_text(pem.read_text().partition("-----BEGIN CERT")[0]), "has only a certificate or only a key"),
    ],
)
def test_a_certificate_that_cannot_be_used_is_named_and_harms_no_other(cache, spoilt, said) -> None:
    """The status says which file and why; other listeners serve. Spoilt later, it closes nothing."""
    text = cache.pem.read_text()
    spoilt(cache.pem)
    cache.start()
    cache.await_up("n1", "n2", "n3", part=":web:")
    assert any(line.startswith(f"prod/svc/cache:main: osvc.l4.check_cert={cache.pem}: {said}") for line in cache.health().lines)
    cache.pem.write_text(text)
    cache.pem.chmod(0o600)
    cache.follow()
    wait_until("it is open", lambda: len(cache.up(":cache:main:rw:")) == 1, PATIENCE)
    cache.pem.write_text(f"{text}\n")
    assert cache.follow().steps, "a renewed certificate makes HAProxy read it"
    wait_until("it is open again", lambda: len(cache.up(":cache:main:rw:")) == 1, PATIENCE)
    spoilt(cache.pem)
    assert cache.follow().steps == ()
    assert cache.health().status is Status.UP
    assert len(cache.up(":cache:main:rw:")) == 1
