"""The servers that a driver has found on this node, in files, so that a follower can watch them.

Only for systems that no follower follows, such as PostgreSQL. There is one file per resource, with a line for each
process. A stop removes it first, so a process that is still named has died.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Collection, Iterable, Sequence
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote, unquote

from osvc_ha.host import Host
from osvc_ha.machine.daemon import end
from osvc_ha.machine.lazy_log import LazyLog
from osvc_ha.machine.processes import identity
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.types import Follows, System

LOG = LazyLog("osvc_ha.servers")
DIRECTORY = Path("/run/osvc_ha/servers")


class Server(NamedTuple):
    """A process of a resource. begun: its ``identity``."""

    service: str
    rid: str
    pid: int
    begun: str


def keep(system: System[Any, Any, Any], service: str, rid: str, actual: Any, host: Host) -> None:
    """Name the processes of a resource, as its last check found them. A full disk is no error."""
    if not rid or system.failover.servers is None or system.follows is not Follows.NOTHING:
        return
    _name(service, rid, ((pid, identity(pid, host)) for pid in system.failover.servers(actual)), host)


def release(pids: Collection[int], host: Host) -> None:
    """Stop naming processes that are about to be ended while their resource goes on. The next check names their successors."""
    with contextlib.suppress(ObserveError):
        found = named(host)
        for service, rid in {(one.service, one.rid) for one in found if one.pid in pids}:
            others = (one for one in found if (one.service, one.rid) == (service, rid) and one.pid not in pids)
            _name(service, rid, ((one.pid, one.begun) for one in others), host)


def retire(name: str, living: Callable[[], Sequence[int]], host: Host, *gentle: tuple[int, float]) -> None:
    """End processes as ``daemon.end`` does, without a report of their death."""
    release(living(), host)
    end(name, living, host, *gentle)


def _name(service: str, rid: str, found: Iterable[tuple[int, str]], host: Host) -> None:
    text = "".join(f"{pid} {begun}\n" for pid, begun in found if begun)
    try:
        if not text:
            forget(service, rid, host)
        elif host.read(_locate_record(service, rid)) != text:
            host.replace(_locate_record(service, rid), text, 0o600, 0o700)
    except (ApplyError, ObserveError) as error:
        LOG.debug("%s", error)


def forget(service: str, rid: str, host: Host) -> None:
    """Name none: the resource is being stopped, or has no process. A file that stays must not keep a server from being stopped."""
    if rid:
        with contextlib.suppress(ApplyError):
            host.remove(_locate_record(service, rid))


def forget_service(service: str, host: Host) -> None:
    """Name none of a service that is gone without a stop."""
    for rid in {server.rid for server in named(host) if server.service == service}:
        forget(service, rid, host)


def named(host: Host) -> tuple[Server, ...]:
    """Return all processes that are named now, whether or not they run."""
    found = []
    for name in host.names(DIRECTORY):
        service, _, rid = name.partition("@")
        for line in (host.read(DIRECTORY / name, lossy=True) or "").splitlines():
            pid, _, begun = line.partition(" ")
            if pid.isdecimal() and begun.isdecimal():
                found.append(Server(unquote(service), unquote(rid), int(pid), begun))
    return tuple(found)


def _locate_record(service: str, rid: str) -> Path:
    return DIRECTORY / f"{quote(service, safe='')}@{quote(rid, safe='')}"
