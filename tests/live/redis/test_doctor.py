"""The doctor asks real servers as an unauthenticated client."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator

import pytest

from osvc_ha.admin.doctor import exposed
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.host import Host
from osvc_ha.lab.processes import Run, reserve


@pytest.fixture(scope="module")
def servers() -> Iterator[dict[str, tuple[str, int]]]:
    """Real servers: a Redis and a Sentinel that let everybody in, and a Redis with a password."""
    with Run("osvc_ha-doctor-") as run, reserve(1, 3) as reserved:
        address, ports = reserved.addresses[0], reserved.ports
        common = ["--bind", address, "--save", "", "--dir", str(run.directory), "--protected-mode", "no"]
        commands = {
            "open": ["redis-server", "--port", str(ports[0]), *common],
            "closed": ["redis-server", "--port", str(ports[1]), "--requirepass", "x", *common],
        }
        (run.directory / "sentinel.conf").write_text(f"port {ports[2]}\nbind {address}\nprotected-mode no\n")
        commands["sentinel"] = ["redis-sentinel", str(run.directory / "sentinel.conf")]
        children = [subprocess.Popen(command, stdout=subprocess.DEVNULL) for command in commands.values()]
        listening = {(address, port) for port in ports}
        try:
            assert Host().wait(lambda: listening <= Host().listening(), 20)
            yield {name: (address, port) for name, port in zip(commands, ports)}
        finally:
            for child in children:
                child.kill()
                child.wait(10)


def test_a_server_without_a_login_is_named(servers: dict[str, tuple[str, int]], host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    """Redis and Sentinel that answer a stranger are told, with the way out; one with a password is not, nor one on loopback."""
    address, port = servers["open"]
    cache = Object("prod/svc/cache", ("n1",), {"n1": Instance("n1", "up")})
    cluster = Cluster("1", "c", "n1", {"n1": Node("n1", True, labels={"osvc_ha_address": address})}, {cache.path: cache})
    both = ({"port": str(port), "sentinel_port": str(servers["sentinel"][1])}, {"port": str(servers["closed"][1])})
    found = {"redis": {"prod/svc/cache": both}}
    assert exposed.find_open_servers(cluster, found, host) == ()
    monkeypatch.setattr(exposed, "is_loopback", lambda text: False)
    said = exposed.find_open_servers(cluster, found, host)
    assert [line.partition(";")[0] for line in said] == [
        f"redis-server of prod/svc/cache accepts clients at {address}:{port} without a login",
        f"Sentinel of prod/svc/cache accepts clients at {address}:{servers['sentinel'][1]} without a login",
    ]
    assert "set its password_file" in said[0]
