"""Keeps one standby current, as a process of its own. SIGUSR1 asks for the last copy."""

from __future__ import annotations

import json
import logging
import signal
import sys
import time
from contextlib import closing, suppress
from pathlib import Path
from queue import Empty, SimpleQueue

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.systems.folder.config import Config, config_from
from osvc_ha.systems.folder.state import FINAL

from .changes import Changes
from .disk import Disk
from .link import Link
from .names import describe_left_out
from .report import LONGEST_PAUSE, Report
from .transfer import Transfer


class Sender:
    """Sends the changes to one node, and reports how far behind that node is."""

    def __init__(self, config: Config, node: str, host: Host) -> None:
        self._config = config
        self._node = node
        self._host = host
        self._disk = Disk(config, host)
        self._changes = Changes(config.data)
        self._inode = config.data.stat().st_ino
        self._finishing = False
        self._asked: SimpleQueue[bool] = SimpleQueue()
        signal.signal(signal.SIGUSR1, lambda *_: self._asked.put(True))
        # A stop may send that signal as soon as the report exists.
        self._report = Report(config, node, host)

    def run(self) -> None:
        """Send until the last copy is made, or has failed on a new connection."""
        while True:
            last_try = self._finishing
            try:
                with closing(Link(self._node, self._config, self._host)) as link:
                    return self._keep_current(link)
            except (HaError, OSError) as error:
                self._changes.request_comparison()
                pause = self._report.note_failure(error)
            if last_try:
                return None
            self._pause(pause)

    def _keep_current(self, link: Link) -> None:
        while True:
            began = time.monotonic()
            left_out = self._send(link)
            pause = max(self._config.interval, min(LONGEST_PAUSE, time.monotonic() - began))
            self._report.note_copy(began, pause, left_out)
            if self._finishing:
                return
            self._pause(pause)

    def _send(self, link: Link) -> str:
        """Send one copy, and return what it lacks."""
        own = self._disk.read().copy
        if own is None or self._config.data.stat().st_ino != self._inode:
            raise ApplyError(f"{self._config.data} was removed or replaced, so nothing is sent; restart {self._config.path}")
        self._disk.confirm(time.time())
        transfer = Transfer(link, own.term, self._changes)
        serial = time.monotonic_ns()
        if transfer.before.copy != self._report.theirs.copy or time.monotonic() - self._changes.compared > self._config.rescan:
            self._changes.request_comparison()
        if self._finishing:
            self._changes.request_scan()
        transfer.stage(own)
        if transfer.is_empty and transfer.before.copy and transfer.before.copy.term == own.term:
            serial = transfer.before.copy.serial
        self._report.theirs = transfer.commit(own._replace(serial=FINAL if self._finishing else serial))
        return describe_left_out(transfer.left_out)

    def _pause(self, seconds: float) -> None:
        with suppress(Empty):
            self._finishing = self._finishing or self._asked.get(timeout=seconds)


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    Sender(config_from(json.loads(Path(sys.argv[1]).read_bytes())["config"]), sys.argv[2], Host()).run()
