"""Hands a folder to this node's sender of snapshots, and takes it back."""

from __future__ import annotations

import fcntl
import json
import os
import sys
from collections.abc import Mapping
from contextlib import ExitStack, closing, suppress
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.accounts import own_folder, plain_environment
from osvc_ha.machine.daemon import KEEPER
from osvc_ha.machine.freezer import LONGEST_PAUSE
from osvc_ha.machine.lazy_log import LazyLog
from osvc_ha.machine.logs import Logs
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.systems.folder.client.link import Link
from osvc_ha.systems.folder.client.process import LACKING, START_SECONDS, become_standby
from osvc_ha.systems.folder.config import FINISH, ORDERS, Config
from osvc_ha.systems.folder.state import Copy, Desired

from .disk import SnapshotDisk
from .pausing import resume_writers
from .stream import Stream

LOG = LazyLog("osvc_ha.folder")
SENDER = f"{__package__}.sender"
HOME = Path("/run/osvc_ha/snapshots")
# FOLDERS has the orders of each folder. The sender holds a lock on RUNNING, and one on SENDING in each folder's runtime_dir.
FOLDERS = HOME / "folders"
RUNNING = HOME / "running"
LOG_FILE = HOME / "log"
SENDING = "sending"


def open_disk(config: Config, host: Host) -> SnapshotDisk:
    """Return this node's snapshots."""
    return SnapshotDisk(config, host)


def _is_locked(path: Path) -> bool:
    with suppress(FileNotFoundError), path.open("rb") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def _read_peers(config: Config, host: Host) -> list[str]:
    return list(json.loads(host.read(config.runtime(ORDERS)) or "{}").get("peers", ()))


def find_senders(config: Config, host: Host) -> dict[str, int]:
    """Return the standbys, if the sender has this folder."""
    return dict.fromkeys(_read_peers(config, host), 0) if _is_locked(config.runtime(SENDING)) else {}


def _name_orders(config: Config) -> str:
    return config.runtime_dir.strip("/").replace("/", "%")


def send(desired: Desired, host: Host) -> None:
    """Have the sender begin anew with this folder. The first folder starts that process."""
    config = desired.config
    pid = 0
    _take_back(config, host)
    host.replace(config.runtime(ORDERS), desired.orders, 0o600)
    own_folder(FOLDERS, "")
    logs = Logs(host, LOG_FILE)
    # A new name each time, so that the sender cannot miss that the earlier orders were taken back.
    host.replace(FOLDERS / f"{_name_orders(config)}@{os.urandom(4).hex()}", desired.orders, 0o600)

    def is_sending() -> bool:
        nonlocal pid
        if not _is_locked(RUNNING) and not (pid and host.alive(pid)):
            # Each thread would get a heap of its own.
            variables = {**plain_environment("root"), "MALLOC_ARENA_MAX": "1"}
            pid = host.launch((*KEEPER, sys.executable, "-I", "-m", SENDER), LOG_FILE, variables)
        return _is_locked(config.runtime(SENDING))

    if not host.wait(is_sending, START_SECONDS):
        raise ApplyError(f"the sender of snapshots has not begun within {START_SECONDS:g} s: {logs.last_words()}")


def _take_back(config: Config, host: Host) -> None:
    for name in (name for name in host.names(FOLDERS) if name.rpartition("@")[0] == _name_orders(config)):
        host.remove(FOLDERS / name)
    is_free = host.wait(lambda: not _is_locked(config.runtime(SENDING)), 2 * LONGEST_PAUSE)
    resume_writers(config, host)
    if not is_free:
        raise ApplyError(f"the sender of snapshots still works on {config.directory}; check this node's disk, and see {LOG_FILE}")


def finish(desired: Desired, host: Host) -> None:
    """Send the last snapshot. Without it the stop still succeeds, because the next start fetches this node's data."""
    config = desired.config
    disk = SnapshotDisk(desired.config, host)
    nodes = desired.alive if desired.peers else _read_peers(config, host)
    try:
        host.replace(config.runtime(FINISH), "")
        with ExitStack() as stack:
            links = {node: stack.enter_context(closing(Link(node, config, host, "-C"))) for node in nodes}
            _take_back(config, host)
            with disk.opened() as record:
                if record.copy is None:
                    raise ApplyError(f"{config.data} was removed")
                disk.seal(record.copy)
            for node, why in _send_last(links, disk, record.copy, host).items():
                LOG.warning(LACKING, node, why)
    except ApplyError as error:
        LOG.warning("the last changes are not sent: %s", error)
    deactivate(config, host)


def _send_last(links: Mapping[str, Link], disk: SnapshotDisk, copy: Copy, host: Host) -> dict[str, str]:
    """Return the error of each node that lacks it. The service waits for a full stream only if no node has taken an incremental one."""
    give_up = host.monotonic() + disk.config.final_timeout

    def try_nodes(may_be_full: bool) -> dict[str, str]:
        def try_node(node: str) -> str:
            try:
                Stream(links[node], disk, copy.term, seconds=give_up - host.monotonic()).send_once(copy, 0.0, may_be_full)
            except (HaError, OSError) as error:
                return "final_timeout has passed" if host.monotonic() > give_up else str(error).removeprefix(f"{node}: ")
            return ""

        return {node: why for node, why in of_each(try_node, links).items() if why}

    errors = try_nodes(False)
    return try_nodes(True) if len(errors) == len(links) else errors


def deactivate(config: Config, host: Host) -> None:
    """Stop sending, and take snapshots from other nodes again."""
    _take_back(config, host)
    become_standby(SnapshotDisk(config, host), host)
