"""What else the doctor reads on this node: its name, Podman, and which programs use our servers' ports."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import FrozenSet, Tuple

from osvc_ha.agents.sockets import local_name
from osvc_ha.doctor.facts import Taken
from osvc_ha.doctor.used import Keywords, Used
from osvc_ha.host import Host
from osvc_ha.machine.port_holders import holder
from osvc_ha.planner.errors import ApplyError, ConfigError, ObserveError
from osvc_ha.planner.values import truth
from osvc_ha.registry import SYSTEMS, load_system

HOSTS = Path("/etc/hosts")
UDP = (Path("/proc/net/udp"), Path("/proc/net/udp6"))
# A name that no container has. Only the form of Podman's answer matters.
NOBODY = "osvc-ha-doctor-asks"


def taken(used: Used, host: Host) -> Tuple[Taken, ...]:
    """Ports of our servers that a systemd unit uses: those of resources here, else the default ones."""
    found = []
    for system in map(load_system, SYSTEMS):
        here = used.services.get(system.name, {})
        wanted = [(path, keywords) for path, several in here.items() for keywords in several if launches(keywords)]
        usual = [("", {keyword.name: keyword.default for keyword in system.keywords})]
        for service, keywords in wanted or ([] if here else usual):
            for asked in system.requires.ports:
                port = keywords.get(asked.keyword, "")
                by = holder(int(port), host) if port.isascii() and port.isdigit() else None
                if by is not None and by.unit:
                    found.append(Taken(int(port), asked.server, by.said, by.way_out, service))
    return tuple(found)


def launches(keywords: Keywords) -> bool:
    """Does the resource run its server itself, and not in a container?"""
    try:
        return truth(keywords.get("launch", "true"))
    except ConfigError:
        return True


def own_name(host: Host, address: str) -> Tuple[str, str]:
    """The line of /etc/hosts that maps this node's name to a loopback address, and the command that changes it; "" and "" without one.

    address: the node's address for the other nodes, "" if unknown.
    """
    name = local_name()
    for number, line in enumerate(_lines(host), 1):
        words = line.partition("#")[0].split()
        if name in (word.lower() for word in words[1:]):
            if not words[0].startswith("127.") and words[0] != "::1":
                return "", ""
            new = address or _first_address(host) or "<an address of this node>"
            # Names like localhost stay in this line.
            kept = [word for word in words[1:] if word.startswith(("localhost", "ip6-"))]
            moved = " ".join([new, *(word for word in words[1:] if word not in kept)])
            text = "\\n".join(filter(None, (" ".join([words[0], *kept]) if kept else "", moved)))
            return " ".join(words), f"sed -i {shlex.quote(f'{number}s/.*/{text}/')} {HOSTS}"
    return "", ""


def _lines(host: Host) -> Iterator[str]:
    try:
        yield from (host.read(HOSTS, lossy=True) or "").splitlines()
    except ObserveError:
        return


def _first_address(host: Host) -> str:
    try:
        words = host.run(["hostname", "-I"]).out.split()
    except ApplyError:
        return ""
    return words[0] if words else ""


def lists(host: Host) -> bool:
    """Does Podman print a list where Docker prints an object? Versions before 4.4 do. No container is created to find out."""
    try:
        done = host.run(["podman", "container", "inspect", "--format", "{{json .}}", NOBODY])
    except ApplyError:
        return False
    return done.out.strip() == "[]"


def datagrams(host: Host) -> FrozenSet[int]:
    """The UDP ports in use. ObserveError when they cannot be read."""
    tables = [host.read(path) for path in UDP]
    if tables[0] is None:
        raise ObserveError(f"{UDP[0]}: missing, so the UDP ports in use are unknown")
    rows = (line.split() for table in tables for line in (table or "").splitlines()[1:])
    return frozenset(int(row[1].rpartition(":")[2], 16) for row in rows if len(row) > 1)
