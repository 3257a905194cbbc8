"""The hosts from which the nodes of a lab get their packages, on the lab's own network.

The distributions, PyPI and conda-forge are relayed to where this machine gets them.
The agent's vendor is a stand-in: a signed repository with one package around OSVC3_OM.
"""

from __future__ import annotations

import contextlib
import functools
import hashlib
import http.server
import shutil
import socket
import ssl
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from email.utils import formatdate
from pathlib import Path

from osvc_ha.machine.issuing import self_signed
from tests.support.nodes.namespaces import NETWORK, Machines

VENDOR = "packages.opensvc.com"
RELAYED = ("deb.debian.org", "security.debian.org", "archive.ubuntu.com", "security.ubuntu.com")
RELAYED += ("pypi.org", "files.pythonhosted.org", "conda.anaconda.org")
ADDRESSES = {name: f"{NETWORK}.{number}" for number, name in enumerate((VENDOR, *RELAYED), 240)}
HOSTS = "".join(f"{address} {name}\n" for name, address in ADDRESSES.items())
AUTHORITIES = Path("/etc/ssl/certs/ca-certificates.crt")
SUITES = {"bookworm": "debian", "trixie": "debian", "noble": "ubuntu"}
CONTROL = "Package: opensvc-server\nVersion: 3.0.0\nArchitecture: amd64\nMaintainer: lab <lab@example.org>\nDescription: a stand-in\n"
# As Debian's tools write it: the server starts at once, unless its unit is masked.
POSTINST = "#!/bin/sh\nsystemctl daemon-reload\nsystemctl enable --now opensvc-server || true\n"


class QuietHandler(http.server.SimpleHTTPRequestHandler):
    # apt takes the end of a connection without TLS's farewell for a failure.
    protocol_version = "HTTP/1.1"

    def log_message(self, *words: object) -> None:
        pass


class PackageHosts:
    """Serves until ``close``. authorities: what a node has to trust for them."""

    def __init__(self, machines: Machines, om: str, unit: str, folder: Path) -> None:
        build_repository(om, unit, folder)
        certificate, key = sorted(self_signed(VENDOR, [VENDOR]), key=lambda text: "PRIVATE" in text)
        self.authorities = AUTHORITIES.read_text() + certificate
        (folder / "tls.pem").write_text(certificate + key)
        for address in ADDRESSES.values():
            subprocess.run(machines.outside(["ip", "address", "add", f"{address}/24", "dev", "bridge0"]), check=True)
        # A socket stays in the network in which it was made, so only this thread has to go there.
        with ThreadPoolExecutor(1, initializer=machines.join_network) as inside:
            places = [(name, port) for name in RELAYED for port in (80, 443)]
            self._listeners = {(name, port): inside.submit(socket.create_server, (ADDRESSES[name], port)).result() for name, port in places}
            handler = functools.partial(QuietHandler, directory=folder / "site")
            self._vendor = inside.submit(http.server.ThreadingHTTPServer, (ADDRESSES[VENDOR], 443), handler).result()
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(folder / "tls.pem")
        self._vendor.socket = context.wrap_socket(self._vendor.socket, server_side=True)
        start_thread(self._vendor.serve_forever)
        for place, listener in self._listeners.items():
            start_thread(accept_clients, listener, place)

    def close(self) -> None:
        self._vendor.shutdown()
        self._vendor.server_close()
        for listener in self._listeners.values():
            listener.shutdown(socket.SHUT_RDWR)
            listener.close()


def start_thread(function, *arguments) -> None:
    threading.Thread(target=function, args=arguments, daemon=True).start()


def accept_clients(listener: socket.socket, place: tuple[str, int]) -> None:
    with contextlib.suppress(OSError):
        while True:
            start_thread(relay_client, listener.accept()[0], place)


def relay_client(client: socket.socket, place: tuple[str, int]) -> None:
    with contextlib.suppress(OSError), client, socket.create_connection(place) as server:
        start_thread(copy_stream, client, server)
        copy_stream(server, client)


def copy_stream(source: socket.socket, sink: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while chunk := source.recv(1 << 18):
            sink.sendall(chunk)
        sink.shutdown(socket.SHUT_WR)


def build_repository(om: str, unit: str, folder: Path) -> None:
    """Fill folder/site as the vendor's host is laid out."""
    files = {
        "DEBIAN/control": CONTROL,
        "DEBIAN/postinst": POSTINST,
        "usr/lib/systemd/system/opensvc-server.service": unit,
        "usr/bin/om": "",
    }
    for name, text in files.items():
        file = folder / "package" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
    (folder / "package/DEBIAN/postinst").chmod(0o755)
    shutil.copy(om, folder / "package/usr/bin/om")
    package = folder / "agent.deb"
    subprocess.run(["dpkg-deb", "-Znone", "--build", folder / "package", package], check=True, capture_output=True)
    index = f"{CONTROL}Filename: agent.deb\nSize: {package.stat().st_size}\nSHA256: {hashlib.sha256(package.read_bytes()).hexdigest()}\n"
    (folder / "keys").mkdir(mode=0o700)

    def run_gpg(*words: str, text: str = "") -> str:
        argv = ["gpg", "--homedir", folder / "keys", "--batch", "--pinentry-mode=loopback", "--passphrase=", *words]
        return subprocess.run(argv, input=text, capture_output=True, text=True, check=True).stdout

    run_gpg("--quick-generate-key", "lab@example.org", "ed25519", "sign", "never")
    for suite, family in SUITES.items():
        name = f"prod-opensvc-v3-{suite}"
        dist = folder / "site/apt" / family / "dists" / name
        (dist / "main/binary-amd64").mkdir(parents=True)
        (dist / "main/binary-amd64/Packages").write_text(index)
        release = f"Suite: {name}\nDate: {formatdate(usegmt=True)}\nComponents: main\nArchitectures: amd64\n"
        release += f"SHA256:\n {hashlib.sha256(index.encode()).hexdigest()} {len(index)} main/binary-amd64/Packages\n"
        (dist / "InRelease").write_text(run_gpg("--clearsign", text=release))
    for family in set(SUITES.values()):
        (folder / "site/apt" / family / "agent.deb").hardlink_to(package)
    (folder / "site/gpg.public.key.asc").write_text(run_gpg("--export", "--armor"))
    subprocess.run(["gpgconf", "--homedir", folder / "keys", "--kill", "all"], check=True)
