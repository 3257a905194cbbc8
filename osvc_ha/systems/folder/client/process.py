"""Starts and ends a folder's senders, and reads their reports."""

from __future__ import annotations

import json
import signal
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Dict

from osvc_ha.agents import servers
from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.machine.accounts import plain_environment
from osvc_ha.machine.daemon import Start, after
from osvc_ha.machine.lazy_log import LazyLog
from osvc_ha.machine.logs import Logs
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.systems.folder.config import FINISH, LOG_FILE, ORDERS, Config
from osvc_ha.systems.folder.state import Desired, Standby

from .disk import Disk

LOG = LazyLog("osvc_ha.folder")
SENDER = f"{__package__}.sender"
START_SECONDS, END_SECONDS = 30.0, 5.0


def senders(config: Config, host: Host) -> Dict[int, str]:
    """Map each sender's pid to its standby."""
    found = processes.search(lambda process: process.argv[-3:-1] == (SENDER, str(config.runtime(ORDERS))), host)
    return {process.pid: process.argv[-1] for process in found}


def standby(config: Config, node: str, host: Host) -> Standby:
    """Read a sender's report."""
    if not (text := host.read(config.report(node))):
        return Standby()
    report = json.loads(text)
    return Standby(
        report["current"] and max(report["worst"], host.monotonic() - report["current"]), report["error"], tuple(report["aside"])
    )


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
    config, running = desired.config, senders(desired.config, host)
    try:
        host.replace(config.runtime(FINISH), "")
        if missing := [node for node in desired.alive if node not in running.values()]:
            _launch(config, missing, host)
            running = senders(config, host)
        awaited = {pid: node for pid, node in running.items() if node in desired.alive or not desired.peers}
        for pid in awaited:
            host.kill(pid, signal.SIGUSR1)
        host.wait(lambda: not any(map(host.alive, awaited)), config.final_timeout)
        for pid, node in awaited.items():
            if why := "final_timeout has passed" if host.alive(pid) else standby(config, node, host).error:
                LOG.warning("%s lacks the last changes (%s); leave this node on until the service runs elsewhere", node, why)
    except ApplyError as error:
        LOG.warning("the last changes are not sent: %s", error)
    deactivate(config, host)


def deactivate(config: Config, host: Host) -> None:
    """End the senders, and take copies from other nodes again."""
    _end(config, host)
    with suppress(HaError), (disk := Disk(config, host)).opened() as record:
        if record.active:
            disk.write(record)
    for file in (config.runtime(ORDERS), config.runtime(FINISH), *Path(config.runtime_dir).glob(config.report("*").name)):
        host.remove(file)


def _end(config: Config, host: Host) -> None:
    servers.retire("sender", lambda: list(senders(config, host)), host, (signal.SIGTERM, END_SECONDS))
