"""Servers of this node that are there and cannot be asked, or are not ours: what to do about each."""

from __future__ import annotations

from dataclasses import replace
from itertools import count
from pathlib import Path
from typing import Union

from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.port_holders import who_listens
from osvc_ha.planner.errors import ObserveError
from osvc_ha.planner.values import is_whole
from osvc_ha.systems.redis.config import Config
from osvc_ha.systems.redis.state import Actual, Health, Sentinel, Server
from osvc_ha.systems.redis.state.replies import number

from .folders import sentinel_directory, server_directory

RIGHTS = "docs/systems/redis.md lists the commands that osvc_ha, Sentinel and replicas need"


def refuse_unheard(config: Config, actual: Actual, address: str, cluster: Cluster, host: Host) -> None:
    """ObserveError for the first of this node's two that listens and does not tell what it is."""
    for what, process, port, keyword, pidfile in (
        ("redis-server", actual.here, config.port, "password_file", server_directory(config) / "redis.pid"),
        ("Sentinel", actual.watcher, config.sentinel_port, "sentinel_password_file", sentinel_directory(config) / "sentinel.pid"),
    ):
        if process.health not in (Health.SILENT, Health.DENIED, Health.BUSY):
            continue
        pid = number((host.read(pidfile) or "").strip())
        way_out = _saving(pidfile.parent, pid, host) or _way_out(process, keyword, actual.disk.obstacle, f"-h {address} -p {port}")
        if config.launch and not (pid and host.alive(pid)):
            way_out = _holder(config, port, address, cluster, host) or way_out
        raise ObserveError(f"{what} on {actual.local}: {process.trouble}; {way_out}")


def _saving(folder: Path, pid: int, host: Host) -> str:
    """A server that has been told to end, and writes its data first. Killed now, it would leave half a dump."""
    file = f"temp-{pid}.rdb"
    if not (pid and host.alive(pid) and file in host.names(folder)):
        return ""
    return f"it saves its data to {folder / file}, and answers or ends when that is done: wait for it"


def _way_out(process: Union[Server, Sentinel], keyword: str, obstacle: str, at: str) -> str:
    words = process.trouble
    if process.health is Health.BUSY:
        # With its address: on the default one, another service's script would end.
        return f"a script runs too long; `redis-cli {at} SCRIPT KILL` ends it"
    if process.health is Health.SILENT:
        return obstacle or "see whether the process hangs"
    if words.startswith(("NOAUTH", "WRONGPASS")):
        return obstacle or f"{keyword} has to name a file with its password"
    if "unknown command" in words:
        return f"rename-command has taken it away: remove that line from its configuration, and start it anew; {RIGHTS}"
    return f"give the user that right by ACL SETUSER; {RIGHTS}"


def known_strangers(config: Config, actual: Actual, address: str, cluster: Cluster, host: Host) -> Actual:
    """With the sentence that names whoever holds a port of ours and was started with a configuration that is not in our folder."""
    ours = f"{Path(config.directory)}/"
    here, watcher = actual.here, actual.watcher
    if here.file and not here.file.startswith(ours):
        here = replace(here, holder=_holder(config, config.port, address, cluster, host))
    if watcher.file and not watcher.file.startswith(ours):
        watcher = replace(watcher, holder=_holder(config, config.sentinel_port, address, cluster, host))
    return replace(actual, servers={**actual.servers, here.node: here}, sentinels={**actual.sentinels, watcher.node: watcher})


def _holder(config: Config, port: int, address: str, cluster: Cluster, host: Host) -> str:
    """Who has the port, and the next ports that neither a program on this node nor a service of the cluster has."""
    said = who_listens(port, host, address)
    if "choose another port" not in said:
        return said
    taken = {number for _, number in host.listening()}
    taken.update(number for one in discover(cluster).listeners for number in (one.port, one.target_port, one.sentinel_port))
    values = {"port": config.port, "sentinel_port": config.sentinel_port}
    listener = cluster.object(config.path).env.get("osvc.l4.port", "")
    values.update({"osvc.l4.port": int(listener)} if is_whole(listener) else {})
    more = next(more for more in count(1) if taken.isdisjoint(number + more for number in values.values()))
    return f"{said}; these are free: {' '.join(f'--env {name}={number + more}' for name, number in values.items())}"
