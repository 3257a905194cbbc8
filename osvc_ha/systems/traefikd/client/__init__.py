"""Looks at Traefik's process and files, starts and ends it. Decisions are in plan.py."""

from __future__ import annotations

import os
import signal
from collections.abc import Callable, Mapping

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.machine.daemon import Start, after, end_process
from osvc_ha.machine.http_json import get_json
from osvc_ha.machine.logs import Logs
from osvc_ha.machine.port_holders import has_port
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.planner.values import endpoint
from osvc_ha.systems.traefikd.config import Config
from osvc_ha.systems.traefikd.state import CERTIFICATE, DYNAMIC, ENVIRONMENT, LOG, SETTINGS, WRITTEN, Actual

from .secrets import certificate, environment, unissued, variables_in

# Traefik gives open requests 10 s.
END_SECONDS = 12.0


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """The process, our files, and those of the operator."""
    pid = _find(config, host)
    files = {name: text for name in WRITTEN if (text := host.read(config.file(name), lossy=True)) is not None}
    given = {ENVIRONMENT: environment(config, host), CERTIFICATE: certificate(config, host)}
    engine = not config.engine or os.path.exists(config.engine)
    return Actual(pid, _answers(config, pid, host), files, given, engine, unissued(config, host), host.now())


def _find(config: Config, host: Host) -> int:
    """Traefik's pid on this node, also in a container; 0 when it does not run. A `docker run` for it has more arguments."""
    found = processes.search(lambda one: len(one.argv) <= 3 and one.has(str(config.file(SETTINGS)), "--configFile"), host)
    return found[0].pid if found else 0


def _answers(config: Config, pid: int, host: Host) -> bool:
    """Another Traefik may have the port."""
    return bool(pid) and get_json(config.api, "/api/version", host) is not None and has_port(pid, endpoint(config.api)[1])


def _write(config: Config, step: Step, host: Host) -> None:
    host.replace(config.file(step.on), step.payload, 0o600, through=config.file(""))


def _remove(config: Config, step: Step, host: Host) -> None:
    host.remove(config.file(step.on))
    if step.on == SETTINGS:
        host.remove(config.file(LOG))
    host.remove_directory(config.file(DYNAMIC))


def _start(config: Config, step: Step, host: Host) -> None:
    start = Start(config.traefik, host, Logs(host, config.file(LOG), port=config.port))
    if step.do == "launch":
        variables = {**os.environ, **variables_in(host.read(config.file(ENVIRONMENT)) or "")}
        start.launch((config.traefik, f"--configFile={config.file(SETTINGS)}"), config.file(LOG), variables)
    elif config.launch:
        start.adopt(_find(config, host))
    if not start.wait(lambda: _answers(config, start.pid or _find(config, host), host), after(config.ready_timeout, host)):
        why = start.logs.last_words() if config.launch else "the container's log says why"
        raise ApplyError(f"Traefik has not answered at {config.api} within {config.ready_timeout:g} s: {why}")


def _end(config: Config, step: Step, host: Host) -> None:
    pid = _find(config, host)
    end_process("Traefik", pid, host, (signal.SIGTERM, END_SECONDS))


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {
    "write": _write,
    "remove": _remove,
    "launch": _start,
    "await": _start,
    "end": _end,
}


def apply(config: Config, step: Step, host: Host) -> None:
    """Do one step. ApplyError with Traefik's last words."""
    DO[step.do](config, step, host)
