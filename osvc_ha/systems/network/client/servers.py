"""Starts, reloads and ends the resolvers and the proxies. They need no process of osvc_ha."""

from __future__ import annotations

import json
import signal
import sys
from collections.abc import Iterable
from pathlib import Path

from osvc_ha.agents import servers
from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.systems.network.config import CONF, DOMAINS, HOSTS, LOADED, PID, PROXY, UDP_PROXY, Config

START_SECONDS = 30.0
END_SECONDS = 5.0


def find_servers(config: Config, files: Iterable[str], host: Host) -> dict[str, int]:
    """Map each server that has a file to its pid, which is 0 if it does not run."""
    return {name: _find_pid(config, name, host) for name in (file.removesuffix(CONF) for file in files if file.endswith(CONF))}


def _find_pid(config: Config, name: str, host: Host) -> int:
    return processes.confirm(processes.pid_in(config.file(name + PID), host), lambda process: _is_server(process, config, name), host)


def _is_server(process: processes.Process, config: Config, name: str) -> bool:
    """A container's process can have any command line."""
    return process.has(str(config.file(name + CONF)), "-f", "--conf-file") and processes.shares(process.pid, "pid")


def _list_pids(config: Config, name: str, host: Host) -> list[int]:
    """An earlier proxy runs on until its last session ends."""
    return [process.pid for process in processes.search(lambda process: _is_server(process, config, name), host)]


def load_server(config: Config, step: Step, host: Host) -> None:
    """Write a server's files, and have it read them. Each program returns when it listens."""
    name = step.on
    files = json.loads(step.payload)
    conf = config.file(step.on + CONF)
    changed = [file for file, text in files.items() if host.read(config.file(file), lossy=True) != text]
    pid = _find_pid(config, name, host)
    if pid and not changed and host.read(config.file(name + LOADED), lossy=True) == step.arg("checksum"):
        return
    # dnsmasq reads its files as nobody.
    host.make_directory(config.file(""), 0o755)
    host.remove(config.file(name + LOADED))
    for file in changed:
        host.replace(config.file(file), files[file], 0o644)
    if name == PROXY:
        servers.release(earlier := _list_pids(config, name, host), host)
        _start([config.haproxy, "-D", "-f", str(conf), "-p", str(config.file(name + PID)), "-sf", *map(str, earlier)], host)
    elif name == UDP_PROXY:
        _stop(config, name, host)
        program = Path(__file__).with_name("udp_proxy.py")
        _start([sys.executable, "-I", "-S", str(program), "-f", str(conf), "-p", str(config.file(name + PID))], host)
    elif pid and conf.name not in changed:
        host.kill(pid, signal.SIGHUP)
    else:
        _stop(config, name, host)
        _start([config.dnsmasq, f"--conf-file={conf}"], host)
    host.replace(config.file(name + LOADED), step.arg("checksum"))


def _start(argv: list[str], host: Host) -> None:
    done = host.run(argv, START_SECONDS)
    if done.code:
        raise ApplyError(done.words)


def _stop(config: Config, name: str, host: Host) -> None:
    servers.retire(name, lambda: _list_pids(config, name, host), host, (signal.SIGTERM, END_SECONDS))


def end_server(config: Config, name: str, host: Host) -> None:
    """End a server, and remove its files."""
    _stop(config, name, host)
    for suffix in (LOADED, PID, HOSTS, DOMAINS, CONF):
        host.remove(config.file(name + suffix))


def end_all(config: Config, host: Host) -> None:
    """End each server."""
    for name in find_servers(config, host.names(config.file("")), host):
        end_server(config, name, host)
