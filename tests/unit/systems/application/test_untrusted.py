"""What a container leaves in its mounts, or answers to a health check, leads root nowhere else."""

import os
import socket
import threading

import pytest

from osvc_ha.cluster.types import Cluster, Node, Object
from osvc_ha.host import Host
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.types import Verb
from osvc_ha.systems.application import SYSTEM
from osvc_ha.systems.application.client import mounted
from osvc_ha.systems.application.client.watcher import Container

SHOP = "prod/svc/shop"
SWAPS = {
    "link": lambda file, other: file.symlink_to(other / "password"),
    "pipe": lambda file, other: os.mkfifo(file),
    "directory": lambda file, other: file.mkdir(),
    "huge": lambda file, other: (file.touch(0o600), os.truncate(file, 2**40)),
    "setuid": lambda file, other: (file.touch(), file.chmod(0o4600)),
    "linked folder": lambda file, other: (file.parent.rmdir(), file.parent.symlink_to(other)),
}


@pytest.fixture
def other(tmp_path):
    """A folder of the node, which has to stay as it is."""
    (folder := tmp_path / "other").mkdir()
    (folder / "password").write_text("the node's")
    yield folder
    assert {file.name: file.read_text() for file in folder.iterdir()} == {"password": "the node's"}


@pytest.fixture
def config(tmp_path):
    return SYSTEM.parse({"path": SHOP, "directory": str(tmp_path / "shop")})


def provision(config):
    service = Object(SHOP, ("n1",), {}, config={"env": {"osvc.file.token": f"empty 0600 {os.getuid()}:{os.getgid()}"}})
    reconcile(SYSTEM, config, Cluster("", "", "n1", {"n1": Node("n1", True)}, {SHOP: service}), Verb.PROVISION, Host())


@pytest.mark.parametrize("swap", SWAPS)
def test_the_next_start_replaces_what_a_container_has_made_of_its_file(config, other, swap):
    """Nothing hangs, and no other file is touched."""
    provision(config)
    (file := config.file("files/token")).unlink()
    SWAPS[swap](file, other)
    provision(config)
    assert (file.lstat().st_mode, file.lstat().st_size) == (0o100600, 0)


def test_a_link_among_the_bindings_is_not_followed(config, other):
    """A start removes the files of a binding that is gone, and writes those of a new one."""
    provision(config)
    config.file("bindings/db").symlink_to(other)
    provision(config)
    mounted.write_file(config, "bindings/db/password", "new", (0o644, -1, -1), Host())
    assert config.file("bindings/db/password").read_text() == "new"


@pytest.mark.parametrize("rest", [f"Content-Length: {10**17}\r\n", f"Content-Length: {10**30}\r\n", "Transfer-Encoding: chunked\r\n\r\n-5"])
def test_an_impossible_answer_is_a_failed_check_and_does_not_end_the_watcher(rest):
    """Python's HTTP client would reserve the length that the server names."""

    def answer():
        with server.accept()[0] as client:
            client.recv(4096)
            client.sendall(f"HTTP/1.1 200 OK\r\n{rest}\r\n".encode())

    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=answer, daemon=True).start()
        config = SYSTEM.parse({"path": SHOP, "health": "http:/", "health_port": str(server.getsockname()[1])})
        container = Container("container#1", "shop", True, os.getpid(), "127.0.0.1", passed=True, misses=2)
        assert "fails health=http:/" in container.check(config, Host(), lambda name: {})
