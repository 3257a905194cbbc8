"""A taken port is told with its holder, and with the command that frees it."""

from __future__ import annotations

import os
import re
import socket
import subprocess
import sys

import pytest

from osvc_ha.host import Host
from osvc_ha.machine.port_holders import listener, pid_at, who_listens

LISTEN = "import socket, sys; sink = socket.create_server(('127.0.1.78', 0)); print(sink.getsockname()[1], flush=True); sys.stdin.read()"
PLAIN = {"PATH": os.environ["PATH"]}


class Grouped(Host):
    """This machine, but every process is in one cgroup."""

    def __init__(self, group: str) -> None:
        self.group = group

    def read(self, path, lossy=False):
        """The cgroup as said, the rest as it is."""
        return self.group if path.name == "cgroup" else super().read(path, lossy)


@pytest.fixture
def taken(request):
    """A program that listens, with an environment of its own: its pid and port."""
    with subprocess.Popen(
        [sys.executable, "-c", LISTEN],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        env={**PLAIN, **getattr(request, "param", {})},
    ) as child:
        yield child.pid, int(child.stdout.readline())
        child.stdin.close()


@pytest.mark.parametrize(
    ("group", "said", "way_out"),
    [
        ("0::/system.slice/redis-server.service", "unit redis-server.service", "free it: systemctl disable --now redis-server"),
        (
            "12:memory:/\n1:name=systemd:/system.slice/mongod.service\n0::/",
            "unit mongod.service",
            "free it: systemctl disable --now mongod",
        ),
        ("0::/system.slice/system-postgresql.slice/postgresql@15-main.service", "unit postgresql@15-main.service", "--now postgresql"),
        (f"0::/system.slice/docker-{'0123456789ab' * 5}0123.scope", "docker container 0123456789ab", "free it: docker stop 0123456789ab"),
        (f"0::/machine.slice/libpod-conmon-{'ab' * 32}.scope", "podman container abababababab", "free it: podman stop abababababab"),
        ("0::/system.slice/ssh.service", "unit ssh.service", "this node needs it: choose another port"),
        (
            "0::/user.slice/user-0.slice/user@0.service/app.slice/cache.service",
            "cache.service",
            "as root: systemctl --user disable --now cache",
        ),
        ("0::/user.slice/user-0.slice/session-3.scope", "process {pid}", "or end that program if nothing needs it"),
        ("0::/opensvc.slice/opensvc-agent.service", "of an OpenSVC service", "that service needs it: choose another port"),
        (f"0::/opensvc.slice/cache.slice/libpod-{'ab' * 32}.scope", "of an OpenSVC service", "that service needs it: choose another port"),
    ],
)
def test_the_holder_of_a_port_is_named_with_the_way_to_free_it(taken, group, said, way_out):
    """Debian's own redis-server is told apart from a container, from somebody's shell, and from what the node needs."""
    pid, port = taken
    told = who_listens(port, Grouped(group))
    assert re.match(rf"port {port} is taken by \S+ \(process {pid}", told)
    assert said.format(pid=pid) in told
    assert told.endswith(way_out.format(pid=pid))


@pytest.mark.parametrize(
    "taken",
    [{"OPENSVC_SVCPATH": "prod/svc/cache"}, {"OPENSVC_NAMESPACE": "prod", "OPENSVC_KIND": "svc", "OPENSVC_NAME": "cache"}],
    indirect=True,
)
def test_what_an_agent_started_is_left_to_its_service(taken):
    """Nobody is told to stop another service, or the agent."""
    pid, port = taken
    told = who_listens(port, Grouped("0::/system.slice/opensvc-agent.service"))
    assert told.endswith(f"(process {pid}, of prod/svc/cache); that service needs it: choose another port")


def test_of_two_holders_the_one_on_the_servers_own_address_is_named(taken):
    """The other does not keep the server from starting."""
    pid, port = taken
    with socket.create_server(("127.0.1.79", port)):
        assert f"(process {pid}" in who_listens(port, Host(), "127.0.1.78")
        assert f"(process {os.getpid()}" in who_listens(port, Host(), "127.0.1.79")


def test_a_free_port_has_no_holder():
    """Nobody is accused."""
    with socket.socket() as probe:
        probe.bind(("127.0.1.78", 0))
        assert who_listens(probe.getsockname()[1], Host()) == ""


def test_the_listener_of_a_port_is_found_by_its_pid_on_this_node():
    """The listener of a port is found by its pid on this node, and none where nobody listens."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        assert listener("127.0.0.1", port, Host()) == os.getpid()
    assert listener("127.0.0.1", port, Host()) == 0


def test_a_server_with_the_same_port_on_another_address_is_not_taken_for_ours(taken):
    """A follower would wait for the death of the wrong process."""
    other, port = taken
    with socket.create_server(("127.0.1.79", port)):
        assert pid_at("127.0.1.79", port, Host()) == os.getpid()
        assert pid_at("127.0.1.78", port, Host()) == other
