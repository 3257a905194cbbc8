"""The log of connections, and Prometheus' page, on a real HAProxy."""

from __future__ import annotations

import contextlib
import os
import socket
import threading
import urllib.request

import pytest

from osvc_ha.lab.processes import wait_until

PATIENCE = 30.0


@pytest.fixture
def log(run):
    """A syslog server: its address for HAProxy, and the lines that it has heard."""
    path, lines = str(run.directory / "log.sock"), []
    with contextlib.closing(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)) as ear:
        ear.bind(path)
        # As /dev/log is: the workers are not root.
        run.directory.chmod(0o711)
        os.chmod(path, 0o666)

        def listen() -> None:
            while line := ear.recv(10000).decode():
                lines.append(line)

        thread = threading.Thread(target=listen, daemon=True)
        thread.start()
        yield path, lines
        with contextlib.closing(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)) as last:
            last.sendto(b"", path)
        thread.join(PATIENCE)


def test_each_connection_of_a_client_is_one_line_and_nothing_else_is(make_front, log, group, ports, ask) -> None:
    """Also beside a Redis group, whose checks ask HAProxy itself all the time."""
    path, lines = log
    port, metrics = next(ports), next(ports)
    front = make_front(connection_log=f"{path} local0 info", metrics_port=str(metrics))
    front.service("web", port, "tcp", target_port=group.port, balance="first")
    front.service("cache", next(ports), "redis", target_port=group.port, sentinel_port=group.sentinel_port, group="cache")
    front.start()
    front.await_up("n1", "n2", "n3", part=":web:")
    front.await_up("n3", part=":cache:")
    for _ in range(3):
        assert ask(front.addresses["n1"], port, "PING") == "+PONG\r\n"
    with urllib.request.urlopen(f"http://127.0.0.1:{metrics}/metrics", timeout=PATIENCE) as page:
        assert page.status == 200
    # Whatever is no server that comes or goes.
    wait_until("three lines", lambda: sum("Server " not in line for line in lines) >= 3, PATIENCE)
    clients = [line for line in lines if "Server " not in line]
    assert [" fe:prod:svc:web:main l4:prod:svc:web:main/n1 " in line for line in clients] == [True] * 3, clients


def test_prometheus_reads_the_listeners(make_front, group, ports) -> None:
    """From this node, while another program's port is left alone."""
    metrics = next(ports)
    front = make_front(metrics_port=str(metrics))
    front.service("web", next(ports), "tcp", target_port=group.port)
    front.start()
    front.await_up("n1", "n2", "n3")
    with urllib.request.urlopen(f"http://127.0.0.1:{metrics}/metrics", timeout=PATIENCE) as page:
        text = page.read().decode()
    assert 'haproxy_server_status{proxy="l4:prod:svc:web:main",server="n1",state="UP"} 1' in text
    assert front.health().lines == ()
    with socket.create_server(("127.0.0.1", next(ports))) as other:
        front.keywords["metrics_port"] = str(other.getsockname()[1])
        front.follow()
        assert any("metrics: port" in line for line in front.health().lines)
        assert front.up() == ("n1", "n2", "n3")
