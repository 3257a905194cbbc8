"""Who listens on a TCP port of this node, and what to do about it. The names need root.

No advice ends a process of an OpenSVC service.
"""

from __future__ import annotations

import pwd
import re
import shlex
from typing import NamedTuple

from osvc_ha.host import Host
from osvc_ha.machine.ports import Listening, sockets
from osvc_ha.machine.processes import parent_of, read, text_of
from osvc_ha.planner.errors import ObserveError

from .processes import identity

CONTAINER = re.compile(r"\b(docker|libpod)(?:-conmon)?[-/]([0-9a-f]{12})[0-9a-f]*")
# Without these the node cannot be reached, or has no network.
KEPT = frozenset({"ssh", "sshd", "tailscaled", "systemd-resolved", "systemd-networkd", "NetworkManager"})
# What the agents tell the programs that they start. Both have the path; a program with an environment of its own has the parts.
SERVICE = "OPENSVC_SVCPATH"


class Holder(NamedTuple):
    """Describes the process that holds a port.

    said: the program, its process and unit. way_out: what frees the port. unit: of systemd, "" when it has none that can be disabled.
    """

    said: str
    way_out: str
    unit: str = ""


def who_listens(port: int, host: Host, address: str = "") -> str:
    """Return one sentence: the program that listens on this port, its process and unit, and the command that frees the port.

    "" when the port is free, and where the machine does not say. For a listener that is not the caller's own.
    address: the caller's own. Others may have the same port on other addresses.
    """
    found = holder(port, host, address)
    return "" if found is None else f"port {port} is taken by {found.said}; {found.way_out}"


def holder(port: int, host: Host, address: str = "") -> Holder | None:
    """Return the same in its parts."""
    try:
        pids = _pids_at(address, port, host)
    except ObserveError:
        return None
    if pids == {0}:
        return Holder("another program", f"only root can see which: ss -lntp sport = :{port}")
    return _about(min(pids - {0}), port, host) if pids else None


def _pids_at(address: str, port: int, host: Host) -> set[int]:
    """Find the processes that serve this address. For a host name, and where there is none, those of every address count."""
    if not any(number == port for _, number in host.listening()):
        return set()
    taken = [(where, pid) for where, pid in sockets() if where[1] == port]
    return {_eldest(pid, where) for where, pid in [row for row in taken if row[0][0] in (address, "*")] or taken}


def _eldest(pid: int, where: Listening) -> int:
    """psutil names any process of a shared socket, which may be a worker of the server."""
    parent = pid and parent_of(pid)
    return _eldest(parent, where) if parent and (where, parent) in sockets(parent) else pid


def has_port(pid: int, port: int) -> bool:
    """Does this process listen on the port, on whatever address?"""
    return bool(pid) and any(number == port for (_, number), _ in sockets(pid))


def listener(address: str, port: int, host: Host) -> int:
    """Find the process that listens there, also in a container that shares this node's network. 0 when there is none, or not as root."""
    return min(_pids_at(address, port, host) - {0}, default=0)


def program(pid: int) -> str:
    """Return the name of a process; "" when it has ended."""
    return read(pid, lambda process: process.name(), "")


def _about(pid: int, port: int, host: Host) -> Holder:
    name = program(pid) or "a program"
    who = f"{name} (process {pid})"
    group = _group(text_of(pid, "cgroup", host))
    service = _service(read(pid, lambda process: process.environ(), {}))
    # Redis and PostgreSQL write over their environment, so it may not name their service.
    if service or any(part.startswith("opensvc") for part in group.split("/")):
        return Holder(f"{name} (process {pid}, of {service or 'an OpenSVC service'})", "that service needs it: choose another port")
    container = CONTAINER.search(group)
    if container is not None:
        engine = "docker" if container[1] == "docker" else "podman"
        return Holder(f"{name} (process {pid}, {engine} container {container[2]})", f"free it: {engine} stop {container[2]}")
    if name == "docker-proxy":
        return Holder(f"a container of Docker ({name}, process {pid})", f"free it: docker stop $(docker ps -q --filter publish={port})")
    if pid == 1:
        return Holder(f"{name} (process 1), for a socket unit", "the command `systemctl list-sockets` names the unit to disable")
    return _unit(who, group)


def _unit(who: str, group: str) -> Holder:
    units = [part[: -len(".service")] for part in group.split("/") if part.endswith(".service")]
    if not units or units[-1].startswith("user@"):
        # Nothing tells whose it is. A service that was started from a shell looks the same.
        return Holder(who, "choose another port, or end that program if nothing needs it")
    unit = units[-1]
    said = f"{who[:-1]}, unit {unit}.service)"
    if unit in KEPT:
        return Holder(said, "this node needs it: choose another port")
    if units[0].startswith("user@"):
        return Holder(said, f"free it, as {_account(units[0][len('user@') :])}: systemctl --user disable --now {shlex.quote(unit)}", unit)
    # Debian's postgresql.service starts each postgresql@<version>-<cluster> anew at boot.
    return Holder(said, f"free it: systemctl disable --now {shlex.quote('postgresql' if unit.startswith('postgresql@') else unit)}", unit)


def _group(text: str) -> str:
    """Convert /proc/<pid>/cgroup to the path that systemd gave the process."""
    lines = [line.split(":", 2) for line in text.splitlines() if line.count(":") >= 2]
    paths = {names: path for _, names, path in lines}
    # With cgroup v1 systemd has a hierarchy of its own; engines that do not use systemd leave it at "/".
    named = [paths.get("name=systemd", ""), paths.get("", ""), paths.get("memory", "")]
    return next((path for path in named if path.strip("/")), "")


def _service(reported: dict[str, str]) -> str:
    if reported.get(SERVICE):
        return reported[SERVICE]
    parts = [reported.get(f"OPENSVC_{key}", "") for key in ("NAMESPACE", "KIND", "NAME")]
    return "/".join(parts) if all(parts) else ""


def _account(uid: str) -> str:
    try:
        return pwd.getpwuid(int(uid)).pw_name
    except KeyError, ValueError:
        return f"user {uid}"


# The process of a server that may run in a container. There it has another pid, which is the one that it says of itself.

# Address and port -> process and its identity. The search reads /proc of every process, and a follower checks often.
_FOUND: dict[tuple[str, int], tuple[int, str]] = {}


def pid_at(address: str, port: int, host: Host) -> int:
    """Return the process that listens on this address and port, by its pid on the node. 0 when there is none, or not as root."""
    pid, was = _FOUND.get((address, port), (0, ""))
    if not was or identity(pid, host) != was:
        pid = listener(address, port, host)
        _FOUND[address, port] = pid, identity(pid, host)
    return pid
