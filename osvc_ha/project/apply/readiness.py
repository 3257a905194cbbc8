"""Waits until a new container serves."""

from __future__ import annotations

import socket
from collections.abc import Callable, Iterator
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from typing import Any, List, NamedTuple, Tuple

from osvc_ha.agents.sources.containers import command_of, inspect
from osvc_ha.host import Host
from osvc_ha.machine.processes import text_of
from osvc_ha.planner.errors import ApplyError
from osvc_ha.project.logs import clean_line

EVERY = 0.1
SECONDS = 30.0
# A container without a health check has to run for so long.
STEADY_SECONDS = 3.0
LISTEN = "0A"
ESTABLISHED = "01"
# Docker's resolver listens in each container, at 127.0.0.11.
RESOLVER = "0B00007F"
LAST_LINES = 5
# The mark of our questions, which no diversion applies to.
PROBE = 0x10000000
PROBE_SECONDS = 5.0


class Expectation(NamedTuple):
    """Describes when a container serves. listens: the old version took connections. probe: (port, page) for a question by HTTP.

    may_end: the exit code 0 is no failure. patience: the seconds for a container without a health check.
    """

    listens: bool
    may_end: bool
    patience: float
    probe: Tuple[int, str] = (0, "")


def _list_sockets(pid: int, host: Host) -> Iterator[Tuple[str, str, str]]:
    """Yield the address, the port and the state of each TCP socket in a process's network."""
    for name in ("tcp", "tcp6"):
        for row in map(str.split, text_of(pid, f"net/{name}", host).splitlines()[1:]):
            address, _, port = row[1].partition(":")
            yield address, port, row[3]


def list_ports(described: Any, host: Host) -> List[str]:
    """Return the ports on which a container listens. In the node's network they are not its own."""
    if not (pid := described.get("State", {}).get("Pid")) or described["HostConfig"]["NetworkMode"] == "host":
        return []
    return [port for address, port, state in _list_sockets(pid, host) if state == LISTEN and address != RESOLVER]


def has_clients(described: Any, host: Host) -> bool:
    """Does a container still have a connection that it has accepted?"""
    ports = list_ports(described, host)
    return bool(ports) and any(state == ESTABLISHED and port in ports for _, port, state in _list_sockets(described["State"]["Pid"], host))


def read_address(described: Any) -> str:
    """Return a container's address in its first network; "" without one."""
    return next((str(network["IPAddress"]) for network in (described["NetworkSettings"].get("Networks") or {}).values()), "")


def await_ready(engine: str, name: str, expected: Expectation, seconds: float, host: Host, seen: Callable[[Any], None]) -> None:
    """Raise ApplyError, with the container's last lines, unless it becomes healthy. seen: gets each description of it."""
    began = host.monotonic()
    while True:
        seen(described := inspect(engine, "container", name, host))
        age = host.monotonic() - began
        lack, is_final = _find_lack(described, expected, age, host)
        if not lack:
            return
        if is_final or age >= seconds:
            done = host.run([*command_of(engine, host), "logs", f"--tail={LAST_LINES}", name], SECONDS)
            lines = " / ".join(clean_line(line)[:200] for line in f"{done.out}{done.err}".splitlines()) if described else ""
            raise ApplyError(
                f"the new container {lack}{'' if is_final else f' after {seconds:g} s'}{lines and f' (its last lines: {lines})'}"
            )
        host.sleep(EVERY)


def _find_lack(described: Any, expected: Expectation, age: float, host: Host) -> Tuple[str, bool]:
    """Also return whether no wait would change that."""
    state = described.get("State", {})
    if not state.get("Running"):
        is_done = expected.may_end and not expected.listens and not state.get("ExitCode")
        return "" if is_done else f"has ended with exit code {state['ExitCode']}" if state else "was not started", True
    health = (state.get("Health") or {}).get("Status", "")
    if health:
        return "" if health == "healthy" else f"is {health}", health == "unhealthy"
    if expected.listens and not list_ports(described, host):
        return "takes no connection", age >= expected.patience
    if expected.probe[1] and (miss := _probe(described, *expected.probe)):
        return f"fails its check: {miss}", age >= expected.patience
    return ("has just started" if age < STEADY_SECONDS else ""), False


def _probe(described: Any, port: int, page: str) -> str:
    address = read_address(described) or "127.0.0.1"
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
