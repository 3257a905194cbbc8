"""A hundred services on one port.

HAProxy tells them apart by the TLS name that a client asks for. A client connects and shakes hands with a Redis behind HAProxy, through the
port that it shares with 99 others, and in turn through a port of its own.
"""

from __future__ import annotations

import contextlib
import socket
import ssl
import subprocess
import time
from dataclasses import replace
from statistics import median

from stage import Say

from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.host import Host
from osvc_ha.lab.processes import Run, listening, reserve, wait_until
from osvc_ha.lab.report import Case
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.types import Verb
from osvc_ha.systems.haproxy import SYSTEM

LEAST_RUNS = 20
SERVICES = 100
KEY = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=bench -days 2 -keyout key.pem -out cert.pem"

SET_UP = Case("100 names on a port: connection and TLS handshake, against a port of its own", "ms", (), 1.15)
FIGURES = (SET_UP,)


def measure(runs: int, say: Say) -> list[Case]:
    """A run is one connection to each service. Both ways in turn, so that a busy moment hits both."""
    shared: list[float] = []
    own: list[float] = []
    with Run("osvc_ha-bench-") as run, reserve(addresses=1, ports=3) as reserved:
        address, (server, many, one) = reserved.addresses[0], reserved.ports
        made = subprocess.run(KEY.split(), cwd=run.directory, capture_output=True, text=True, check=False)
        if made.returncode:
            raise ApplyError(f"openssl: {made.stderr}")
        tls = ["--tls-cert-file", "cert.pem", "--tls-key-file", "key.pem", "--tls-ca-cert-file", "cert.pem", "--tls-auth-clients", "no"]
        argv = [
            "redis-server",
            "--port",
            "0",
            "--tls-port",
            str(server),
            "--bind",
            address,
            "--save",
            "",
            "--dir",
            str(run.directory),
            *tls,
        ]
        run.start("redis", argv).await_ready(lambda: listening(address, server))
        keywords = {
            "config_file": str(run.directory / "haproxy.cfg"),
            "runtime_dir": str(run.directory / "run"),
            "credentials_dir": str(run.directory / "credentials"),
            "bind": address,
            "maxconn": "500",
        }
        config, cluster, host = SYSTEM.parse(keywords), _cluster(address, server, many, one), Host()
        reconcile(SYSTEM, config, cluster, Verb.START, host)
        try:
            wait_until("HAProxy serves", lambda: _serves(address, many) and _serves(address, one), 10)
            for number in range(1, runs + 1):
                took = [(_handshake(address, many, name), _handshake(address, one, name)) for name in range(SERVICES)]
                shared.append(median(first for first, _ in took))
                own.append(median(second for _, second in took))
                say(f"run {number}/{runs}: {shared[-1]:.3f} ms, {own[-1]:.3f} ms through a port of its own")
        finally:
            reconcile(SYSTEM, config, cluster, Verb.STOP, host)
    return [replace(SET_UP, runs=tuple(shared), baseline=tuple(own))]


def _cluster(address: str, server: int, many: int, one: int) -> Cluster:
    """A node with a hundred services on one port, and one that has its port alone."""
    labels = {f"s{number}": {"port": many, "sni": f"s{number}.example.com"} for number in range(SERVICES)}
    objects = {}
    for name, own in {**labels, "alone": {"port": one}}.items():
        env = {f"osvc.l4.{option}": str(value) for option, value in {"enable": "true", "target_port": server, **own}.items()}
        objects[f"prod/svc/{name}"] = Object(f"prod/svc/{name}", ("n1",), {"n1": Instance("n1", "up")}, config={"env": env})
    return Cluster("bench", "bench", "n1", {"n1": Node("n1", True, labels={"osvc_ha_address": address})}, objects)


def _serves(address: str, port: int) -> bool:
    with contextlib.suppress(OSError):
        return _handshake(address, port, 0) > 0
    return False


def _handshake(address: str, port: int, name: int) -> float:
    """Milliseconds until a client may speak to the service that it names."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    began = time.perf_counter()
    raw = socket.create_connection((address, port), 5)
    with raw, context.wrap_socket(raw, server_hostname=f"s{name}.example.com"):
        return (time.perf_counter() - began) * 1000
