"""Hands a folder to the one process that sends all folders of a method, and takes it back."""

from __future__ import annotations

import fcntl
import json
import os
import sys
from contextlib import suppress
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.accounts import own_folder, plain_environment
from osvc_ha.machine.daemon import KEEPER
from osvc_ha.machine.freezer import LONGEST_PAUSE
from osvc_ha.machine.logs import Logs
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.folder.config import ORDERS, Config
from osvc_ha.systems.folder.state import Desired

from .process import START_SECONDS

# In a folder's runtime_dir. The process holds a lock on it while it has that folder.
SENDING = "sending"
LOCK_SECONDS = 2.0


def read_peers(config: Config, host: Host) -> list[str]:
    """Return the other nodes, as the last start has known them."""
    return list(json.loads(host.read(config.runtime(ORDERS)) or "{}").get("peers", ()))


def _is_locked(path: Path) -> bool:
    with suppress(FileNotFoundError), path.open("rb") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def _name_orders(config: Config) -> str:
    return config.runtime_dir.strip("/").replace("/", "%")


class SharedSender:
    """Stands for that process. folders: has the orders of each folder. running: the process holds a lock on it."""

    def __init__(self, what: str, module: str, home: Path) -> None:
        self._title = f"the sender of {what}"
        self.module = module
        self.folders = home / "folders"
        self.running = home / "running"
        self.log = home / "log"

    def find_standbys(self, config: Config, host: Host) -> dict[str, int]:
        """Return ``Actual.senders``."""
        return dict.fromkeys(read_peers(config, host), 0) if _is_locked(config.runtime(SENDING)) else {}

    def hand_over(self, desired: Desired, host: Host) -> None:
        """Have it begin with this folder. The first folder starts the process."""
        config = desired.config
        pid = 0
        host.replace(config.runtime(ORDERS), desired.orders, 0o600)
        own_folder(self.folders, "")
        logs = Logs(host, self.log)
        # A new name each time, so that the sender cannot miss that the earlier orders were taken back.
        host.replace(self.folders / f"{_name_orders(config)}@{os.urandom(4).hex()}", desired.orders, 0o600)

        def is_sending() -> bool:
            nonlocal pid
            if not _is_locked(self.running) and not (pid and host.alive(pid)):
                # Each thread would get a heap of its own.
                variables = {**plain_environment("root"), "MALLOC_ARENA_MAX": "1"}
                pid = host.launch((*KEEPER, sys.executable, "-I", "-m", self.module), self.log, variables)
            return _is_locked(config.runtime(SENDING))

        if not host.wait(is_sending, START_SECONDS):
            raise ApplyError(f"{self._title} has not begun within {START_SECONDS:g} s: {logs.last_words()}")

    def take_back(self, config: Config, host: Host) -> None:
        """Have it let go of this folder."""
        for name in (name for name in host.names(self.folders) if name.rpartition("@")[0] == _name_orders(config)):
            host.remove(self.folders / name)
        if not host.wait(lambda: not _is_locked(config.runtime(SENDING)), 2 * LONGEST_PAUSE):
            raise ApplyError(f"{self._title} still works on {config.directory}; check this node's disk, and see {self.log}")
