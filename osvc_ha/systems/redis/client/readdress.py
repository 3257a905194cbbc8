"""Gives this node's configurations its new address."""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Tuple

from osvc_ha.host import Host
from osvc_ha.machine import daemon, processes
from osvc_ha.planner.types import Step
from osvc_ha.systems.redis.config import Config
from osvc_ha.systems.redis.state import Desired
from osvc_ha.systems.redis.state.readdressed import announced, readdressed

from .folders import sentinel_directory, server_directory
from .reading import names_of

END_SECONDS = 60.0


def former_addresses(wanted: Desired, host: Host) -> Iterator[Tuple[str, str]]:
    """("server" or "sentinel", address) for each configuration that has another address than the node."""
    config, now = wanted.config, wanted.addresses[wanted.local]
    for what in ("server", "sentinel"):
        was = announced(host.read(_file(config, what), lossy=True) or "")
        if was not in ("", now) and names_of(config, {wanted.local: now}).server(was, str(config.port)) != wanted.local:
            yield what, was


def readdress(config: Config, step: Step, host: Host) -> None:
    """A process that still runs at the former address is ended first: two servers would write the same files."""
    what, former = step.arg("what"), step.arg("former")
    file = _file(config, what)
    pid = processes.pid_in(file.with_suffix(".pid"), host)
    # Redis shows its address and port on its command line.
    title = f"{former}:{config.port if what == 'server' else config.sentinel_port}"
    if processes.confirm(pid, lambda one: title in " ".join(one.argv).split(), host):
        daemon.end_process(f"the {what} at {title}", pid, host, (signal.SIGTERM, END_SECONDS))
    owner = os.stat(file)
    host.replace(file, readdressed(host.read(file) or "", former, step.arg("host"), step.arg("others").split()), 0o600)
    # A container may run as the account that a person has given the file.
    with contextlib.suppress(PermissionError):
        os.chown(file, owner.st_uid, owner.st_gid, follow_symlinks=False)


def _file(config: Config, what: str) -> Path:
    return server_directory(config) / "redis.conf" if what == "server" else sentinel_directory(config) / "sentinel.conf"


DO = {"readdress": readdress}
