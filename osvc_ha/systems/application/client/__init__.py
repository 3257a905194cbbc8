"""Reads an application's logins, files, network and processes, and does single steps."""

from __future__ import annotations

import json
import os
import signal
from collections.abc import Callable, Mapping
from dataclasses import replace

from osvc_ha.agents import servers
from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.jobs import files as jobs
from osvc_ha.agents.jobs.process import find_node_process
from osvc_ha.cluster.conventions import HOSTS_FILES
from osvc_ha.cluster.node_ports import Restriction
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import firewall, processes
from osvc_ha.machine.accounts import account, own_folder
from osvc_ha.machine.logs import Logs
from osvc_ha.machine.one_offs import end_one_offs, list_one_offs
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step, Verb
from osvc_ha.systems.application.config import (
    BINDINGS,
    CLOSED,
    ENV,
    FENCED,
    FILES,
    HEALTH,
    HOSTS,
    LOADED,
    LOG,
    LUA,
    NONE,
    PROXY,
    STARTED,
    WATCHED,
    Config,
)
from osvc_ha.systems.application.plan import desired
from osvc_ha.systems.application.state import Actual
from osvc_ha.systems.application.state.rendering import KEYS

from . import given, leftovers, logins, mounted, network
lazy from .scheduler import end_container

PID = "proxy.pid"
START_SECONDS = 30.0
END_SECONDS = 5.0
LONGEST_FILE = 16384
Do = Callable[[Config, Step, Host], None]


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """Return this node's state. The logins are tried only where the application runs."""
    files = _read(config, host)
    if CLOSED in files and not firewall.has_record(config.path, host):
        # A directory on a disk outlives a boot, and the rules do not.
        del files[CLOSED]
    wanted = desired(config, cluster, Verb.FOLLOW)
    bound = logins.observe(wanted, STARTED in files, host)
    group = not files or os.stat(config.directory).st_gid == _group(config)
    sources = given.sources(wanted.given, host)
    found = Actual(bound, files, group=group, sources=sources, installed=given.installed(config, sources, host))
    found = replace(found, leftovers=leftovers.find_leftovers(wanted, bound, cluster, host))
    if config.engine == NONE:
        return found
    proxy = processes.confirm(processes.pid_in(config.file(PID), host), lambda process: _is_proxy(process, config), host)
    found = replace(found, network=network.observe(config, host), proxy=proxy)
    found = replace(found, admitted=firewall.read_bridge(config.path, host)) if wanted.hosts else found
    if jobs.read_job(name_job(config), host):
        return replace(found, job=True, watcher=find_node_process(host))
    return found


def name_job(config: Config) -> str:
    """Return the name of the watcher's job in the node process."""
    return jobs.name_job("application", config.file(""))


def _read(config: Config, host: Host) -> dict[str, str]:
    keys = (f"{BINDINGS}/{name}/{key}" for name in host.names(config.file(BINDINGS)) for key in KEYS)
    found = {name: file[0] for name in (*keys, HOSTS) if (file := mounted.read_file(config, name, LONGEST_FILE))}
    names = (ENV, STARTED, PROXY, LUA, LOADED, WATCHED, HEALTH, CLOSED, FENCED)
    return {**found, **{name: text for name in names if (text := host.read(config.file(name), lossy=True)) is not None}}


def _group(config: Config) -> int:
    return account(config.user).pw_gid if config.user else os.getegid()


def _is_proxy(process: processes.Process, config: Config) -> bool:
    return process.has(str(config.file(PROXY)), "-f") and process.has(str(config.file(PID)), "-p") and _is_of_node(process)


def _is_of_node(process: processes.Process) -> bool:
    """Tell the node's processes from a container's, which can have any command line."""
    return processes.shares(process.pid, "pid")


def _proxies(config: Config, host: Host) -> list[int]:
    """An earlier proxy runs on until its last session ends."""
    return [process.pid for process in processes.search(lambda process: _is_proxy(process, config), host)]


def _write(config: Config, step: Step, host: Host) -> None:
    """Only the directory keeps other accounts out, because a container reads the files under any user id."""
    own_folder(config.file(""), "", 0o710)
    try:
        os.chown(config.directory, -1, _group(config))
        os.chmod(config.directory, 0o710)  # noqa: S103
    except OSError as error:
        raise ApplyError(f"{config.directory}: cannot be closed to other accounts: {error.strerror}") from error
    own_folder(config.file(BINDINGS), "", 0o755)
    for name, text in json.loads(step.payload).items():
        if text is None:
            _remove_file(config, name, host)
        elif name.startswith((BINDINGS, HOSTS)):
            mounted.write_file(config, name, text, (0o644, -1, -1), host)
        else:
            host.replace(config.file(name), text, 0o644)


def _remove_file(config: Config, name: str, host: Host) -> None:
    mounted.remove_file(config, name)
    host.remove_directory(config.file(name).parent)


def _load(config: Config, step: Step, host: Host) -> None:
    """HAProxy returns when it listens. If it refuses the file, the earlier process goes on."""
    text = host.read(config.file(PROXY)) or ""
    earlier = _proxies(config, host)
    servers.release(earlier, host)
    argv = [config.haproxy, "-D", "-f", str(config.file(PROXY)), "-p", str(config.file(PID)), "-sf", *map(str, earlier)]
    done = host.run(argv, START_SECONDS)
    if done.code:
        raise ApplyError(done.words)
    host.replace(config.file(LOADED), text, 0o600)


def _end(config: Config, step: Step, host: Host) -> None:
    servers.retire("proxy", lambda: _proxies(config, host), host, (signal.SIGTERM, END_SECONDS))


def _connect(config: Config, step: Step, host: Host) -> None:
    # The proxy would go on listening in the namespace that is replaced.
    _end(config, step, host)
    network.connect(config, host)


def _close_ports(config: Config, step: Step, host: Host) -> None:
    restriction, bridge = json.loads(step.payload)
    firewall.close_ports([Restriction(*restriction)], host, bridge or "")
    host.replace(config.file(CLOSED), step.payload, 0o600)


def _admit(config: Config, step: Step, host: Host) -> None:
    stores, bridge = json.loads(step.payload)
    firewall.admit_bridge(config.path, bridge, [Restriction(*store) for store in stores], host)


def _open_ports(config: Config, step: Step, host: Host) -> None:
    firewall.open_ports(config.path, host)
    host.remove(config.file(CLOSED))


def _end_watcher(config: Config, host: Host) -> None:
    jobs.end_job(name_job(config), host)
    host.remove(config.file(HEALTH))


def _watch(config: Config, step: Step, host: Host) -> None:
    _end_watcher(config, host)
    host.replace(config.file(WATCHED), step.payload, 0o600)
    logs = Logs(host, config.file(LOG))
    jobs.begin_job(name_job(config), jobs.Job("application", str(config.file(LOG)), json.loads(step.payload)), host)
    if not host.wait(lambda: host.read(config.file(HEALTH)) is not None, START_SECONDS):
        raise ApplyError(f"the watcher has not begun within {START_SECONDS:g} s: {logs.last_words()}")


def _stop(config: Config, step: Step, host: Host) -> None:
    # In this order, no one-off container begins afterwards, and a stop that fails here is repeated.
    host.remove(config.file(STARTED))
    if list_one_offs(config.path, host):
        end_one_offs(config.path, open_engine(config.engine, host), host)
    _end_watcher(config, host)
    for name in json.loads(step.payload):
        end_container(config.engine, name, host)
    host.remove(config.file(FENCED))


def _remove(config: Config, step: Step, host: Host) -> None:
    for name in (PID, LOG, *_read(config, host)):
        _remove_file(config, name, host)
    firewall.forget_bridge(config.path, host)
    host.remove_tree(config.file(FILES))
    host.remove_tree(config.file(HOSTS_FILES))
    host.remove_directory(config.file(BINDINGS))
    host.remove_directory(config.file(""))


DO: Mapping[str, Do] = {
    **logins.DO,
    **leftovers.DO,
    "connect": _connect,
    "write": _write,
    "install": given.install,
    "close": _close_ports,
    "admit": _admit,
    "open": _open_ports,
    "load": _load,
    "watch": _watch,
    "mark": lambda config, step, host: host.replace(config.file(STARTED), ""),
    "stop": _stop,
    "end": _end,
    "disconnect": lambda config, step, host: network.disconnect(config, host),
    "remove": _remove,
}


def apply(config: Config, step: Step, host: Host) -> None:
    """Do one step."""
    DO[step.do](config, step, host)
