"""Starts and ends the senders of a folder by copies."""

from __future__ import annotations

import signal
import sys
from collections.abc import Sequence
from contextlib import suppress

from osvc_ha.agents import servers
from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.machine.accounts import plain_environment
from osvc_ha.machine.daemon import Start, after
from osvc_ha.machine.lazy_log import LazyLog
from osvc_ha.machine.logs import Logs
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.systems.folder.config import FINISH, LOG_FILE, ORDERS, Config
from osvc_ha.systems.folder.state import Desired

from .disk import Disk
from .report import read_report

LOG = LazyLog("osvc_ha.folder")
SENDER = f"{__package__}.sender"
START_SECONDS = 30.0
END_SECONDS = 5.0
LACKING = "%s lacks the last changes (%s); leave this node on until the service runs elsewhere"


def open_disk(config: Config, host: Host) -> Disk:
    """Return this node's copy."""
    return Disk(config, host)


def find_senders(config: Config, host: Host) -> dict[str, int]:
    """Map each standby to the pid of its sender."""
    return {process.argv[-1]: process.pid for process in _search_senders(config, host)}


def _search_senders(config: Config, host: Host) -> Sequence[processes.Process]:
    return processes.search(lambda process: process.argv[-3:-1] == (SENDER, str(config.runtime(ORDERS))), host)


def send(desired: Desired, host: Host) -> None:
    """Start all senders anew."""
    _end(desired.config, host)
    host.replace(desired.config.runtime(ORDERS), desired.orders, 0o600)
    _launch(desired.config, desired.peers, host)


def _launch(config: Config, nodes: Sequence[str], host: Host) -> None:
    log = config.runtime(LOG_FILE)
    starts = {node: Start(f"the sender for {node}", host, Logs(host, log)) for node in nodes}
    for node, start in starts.items():
        host.remove(config.report(node))
        start.launch((sys.executable, "-I", "-m", SENDER, str(config.runtime(ORDERS)), node), log, plain_environment("root"))
    for node, start in starts.items():
        if not start.wait(config.report(node).exists, after(START_SECONDS, host)):
            raise ApplyError(f"the sender for {node} has not begun within {START_SECONDS:g} s: {start.logs.last_words()}")


def finish(desired: Desired, host: Host) -> None:
    """Send the last copy. Without it the stop still succeeds, because the next start fetches this node's data."""
    config = desired.config
    running = find_senders(desired.config, host)
    try:
        host.replace(config.runtime(FINISH), "")
        if missing := [node for node in desired.alive if node not in running]:
            _launch(config, missing, host)
            running = find_senders(config, host)
        awaited = {pid: node for node, pid in running.items() if node in desired.alive or not desired.peers}
        for pid in awaited:
            host.kill(pid, signal.SIGUSR1)
        host.wait(lambda: not any(map(host.alive, awaited)), config.final_timeout)
        for pid, node in awaited.items():
            if why := "final_timeout has passed" if host.alive(pid) else read_report(config, node, host).error:
                LOG.warning(LACKING, node, why)
    except ApplyError as error:
        LOG.warning("the last changes are not sent: %s", error)
    deactivate(config, host)


def deactivate(config: Config, host: Host) -> None:
    """End the senders, and take copies from other nodes again."""
    _end(config, host)
    become_standby(Disk(config, host), host)


def become_standby(disk: Disk, host: Host) -> None:
    """Remove what makes a folder active. Its senders have ended."""
    config = disk.config
    with suppress(HaError), disk.opened() as record:
        if record.active:
            disk.write(record)
    for file in (config.runtime(ORDERS), config.runtime(FINISH), *config.runtime("").glob(config.report("*").name)):
        host.remove(file)


def _end(config: Config, host: Host) -> None:
    servers.retire("sender", lambda: [process.pid for process in _search_senders(config, host)], host, (signal.SIGTERM, END_SECONDS))
