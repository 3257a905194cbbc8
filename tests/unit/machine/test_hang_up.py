"""Connections to a server that will never answer are ended, and no others."""

import errno
import shutil
import socket
import subprocess

import pytest

from osvc_ha.machine.hang_up import hang_up
from osvc_ha.systems.mongo.doctor import examine


def connected(address):
    """A server's socket, and a connection to it."""
    server = socket.create_server((address, 0), family=socket.AF_INET6 if ":" in address else socket.AF_INET)
    return server, socket.create_connection(server.getsockname()[:2], 5)


def ended(connection):
    """Was it ended at this end?"""
    connection.settimeout(1)
    try:
        connection.recv(1)
    except TimeoutError:
        return False
    except OSError as error:
        return error.errno == errno.ECONNABORTED
    return False


@pytest.fixture(scope="module")
def able():
    """Only root, and not with every kernel."""
    server, connection = connected("127.0.88.9")
    with server, connection:
        if shutil.which("ss"):
            subprocess.run(["ss", "--kill", "dst", "127.0.88.9"], capture_output=True, check=False)
        if not ended(connection):
            pytest.skip("connections cannot be ended here")


@pytest.mark.parametrize("address", ["127.0.88.1", "::1"])
def test_only_the_connections_to_that_server_end(able, host, address):
    """Whoever waits for an answer there hears at once that there is none."""
    (lost, waiting), (other, calm) = connected(address), connected(address)
    with lost, waiting, other, calm:
        hang_up(address, str(lost.getsockname()[1]), host)
        assert ended(waiting)
        calm.sendall(b"x")
        assert other.accept()[0].recv(1) == b"x"


def test_a_machine_without_the_program_leaves_them_open(host, monkeypatch):
    """It only saves time."""
    monkeypatch.setenv("PATH", "/nowhere")
    hang_up("127.0.88.1", "1", host)


def test_the_doctor_warns_where_no_connection_ends(able, host, tmp_path, monkeypatch):
    """Also where the program ends well, as it does on a kernel that cannot."""
    assert not examine((), "3", host).fix
    (tmp_path / "ss").symlink_to(shutil.which("true"))
    monkeypatch.setenv("PATH", str(tmp_path))
    assert "CONFIG_INET_DIAG_DESTROY" in examine((), "3", host).fix
