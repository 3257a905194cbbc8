"""Waits until a new container serves."""

from __future__ import annotations

import re
import socket
from collections.abc import Callable, Iterator
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from typing import NamedTuple

from osvc_ha.host import Host
from osvc_ha.machine.engine.client import Engine
from osvc_ha.machine.engine.errors import EngineError
from osvc_ha.machine.engine.values import ContainerDetails
from osvc_ha.machine.processes import text_of
from osvc_ha.planner.errors import ApplyError
from osvc_ha.project.logs import clean_line

EVERY = 0.1
# A container without a health check has to run for so long.
STEADY_SECONDS = 3.0
LISTEN = "0A"
ESTABLISHED = "01"
# Docker's resolver listens in each container, at 127.0.0.11.
RESOLVER = "0B00007F"
# 127.0.0.0/8, also inside of IPv6, and ::1.
LOOPBACK = re.compile("(0{16}FFFF0000)?[0-9A-F]{6}7F|0{24}01000000")
LAST_LINES = 5
# The mark of our questions, which no diversion applies to.
PROBE = 0x10000000
PROBE_SECONDS = 5.0


class Expectation(NamedTuple):
    """Describes when a container serves. listens: the old version took connections. probe: (port, page) for a question by HTTP.

    may_end: the exit code 0 is no failure. patience: the seconds for a container without a health check.
    is_tried: its version has kept running in another container.
    """

    listens: bool
    may_end: bool
    patience: float
    probe: tuple[int, str] = (0, "")
    is_tried: bool = False


def _list_sockets(pid: int, host: Host) -> Iterator[tuple[str, str, str]]:
    """Yield the address, the port and the state of each TCP socket in a process's network."""
    for name in ("tcp", "tcp6"):
        for row in map(str.split, text_of(pid, f"net/{name}", host).splitlines()[1:]):
            address, _, port = row[1].partition(":")
            yield address, port, row[3]


def list_ports(container: ContainerDetails | None, host: Host) -> list[str]:
    """Return the ports on which a container listens. In the node's network they are not its own."""
    if container is None or container.pid is None or container.network_mode == "host":
        return []
    return [port for address, port, state in _list_sockets(container.pid, host) if state == LISTEN and address != RESOLVER]


def takes_connections(container: ContainerDetails, host: Host) -> bool:
    """Does a container listen on a port that others can reach?"""
    sockets = _list_sockets(container.pid, host) if container.pid else ()
    return any(state == LISTEN and not LOOPBACK.fullmatch(address) for address, _, state in sockets)


def has_clients(container: ContainerDetails | None, host: Host) -> bool:
    """Does a container still have a connection that it has accepted?"""
    if container is None or container.pid is None:
        return False
    ports = list_ports(container, host)
    return any(state == ESTABLISHED and port in ports for _, port, state in _list_sockets(container.pid, host))


def await_ready(engine: Engine, name: str, expected: Expectation, seconds: float, seen: Callable[[ContainerDetails | None], None]) -> None:
    """Raise ApplyError, with the container's last lines, unless it becomes healthy. seen: gets each description of it."""
    host = engine.host
    began = host.monotonic()
    while True:
        container = engine.find_container(name)
        seen(container)
        age = host.monotonic() - began
        lack, is_final = _find_lack(container, expected, age, host)
        if not lack:
            return
        if is_final or age >= seconds:
            when = "" if is_final else f" after {seconds:g} s"
            raise ApplyError(f"the new container {lack}{when}{_quote_last_lines(engine, name)}")
        host.sleep(EVERY)


def _quote_last_lines(engine: Engine, name: str) -> str:
    try:
        lines = engine.read_log(name, LAST_LINES).splitlines()
    except EngineError:
        return ""
    return f" (its last lines: {' / '.join(clean_line(line)[:200] for line in lines)})" if lines else ""


def _find_lack(container: ContainerDetails | None, expected: Expectation, age: float, host: Host) -> tuple[str, bool]:
    """Return what a container lacks, and whether no wait would change that."""
    may_end = expected.may_end and not expected.listens
    if container is None:
        return "" if may_end else "was not started", True
    if not container.is_running:
        is_done = may_end and container.exit_code == 0
        return "" if is_done else f"has ended with exit code {container.exit_code}", True
    if health := container.health:
        return "" if health == "healthy" else f"is {health}", health == "unhealthy"
    if expected.listens and not list_ports(container, host):
        return "takes no connection", age >= expected.patience
    if expected.probe[1] and (miss := _probe(container, *expected.probe)):
        return f"fails its check: {miss}", age >= expected.patience
    is_steady = age >= STEADY_SECONDS or (expected.is_tried and expected.listens)
    return "" if is_steady else "has just started", False


def _probe(container: ContainerDetails, port: int, page: str) -> str:
    address = container.address.ip if container.address else "127.0.0.1"
    try:
        with closing(HTTPConnection(address, port)) as talk:
            talk.sock = socket.socket()
            talk.sock.settimeout(PROBE_SECONDS)
            talk.sock.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, PROBE)
            talk.sock.connect((address, port))
            talk.request("GET", page)
            status = talk.getresponse().status
    except (OSError, HTTPException) as error:
        return clean_line(str(error))
    return "" if 200 <= status < 400 else f"the answer is {status}"
