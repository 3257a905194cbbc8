"""Keeps the standbys of all active folders of this node current, as one process. It ends when no folder is left."""

from __future__ import annotations

import json
import threading
import time

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.systems.folder.client.line import Lines
from osvc_ha.systems.folder.client.report import Report
from osvc_ha.systems.folder.client.serving import serve_folders
from osvc_ha.systems.folder.client.shared_sender import LOCK_SECONDS, SENDING
from osvc_ha.systems.folder.config import config_from
from osvc_ha.systems.folder.state import Copy

from . import btrfs
from .chain import Holdings, name_snapshot
from .disk import SnapshotDisk
from .pausing import pause_writers, resume_writers
from .process import SENDER
from .stream import Stream

LONGEST_REST = 600.0


class Folder:
    """Sends one folder, with a thread for each standby. The threads share their snapshots, so the standbys have the same ones."""

    def __init__(self, orders: str, lines: Lines, host: Host) -> None:
        fields = json.loads(orders)
        self._config = config_from(fields["config"])
        self._peers = fields["peers"]
        self._lines = lines
        self._host = host
        self._disk = SnapshotDisk(self._config, host)
        self._lock = threading.Lock()
        self._over = threading.Event()
        if (own := self._disk.read().copy) is None:
            raise ApplyError(f"{self._config.data} was removed, so nothing is sent; restart {self._config.path}")
        self._own = own
        self._holdings = Holdings(self._disk.list_snapshots(), self._peers)
        self._newest: Copy | None = None
        # When the newest snapshot last had every write, and when the next round begins.
        self._moment = self._due = 0.0
        self._sending: dict[str, str] = {}

    def run(self) -> None:
        """Send until ``end`` is called. The lock on SENDING tells other processes that."""
        resume_writers(self._config, self._host)
        reports = {node: Report(self._config, node, self._host) for node in self._peers}
        with self._host.lock(self._config.runtime(SENDING), LOCK_SECONDS), self._disk.image.tended():
            for node, report in reports.items():
                threading.Thread(target=self._keep_current, args=(node, report), daemon=True).start()
            self._over.wait()
            # A snapshot may be under way. The threads take none after that.
            with self._lock:
                pass

    def end(self) -> None:
        """Make the threads end."""
        self._over.set()

    def _keep_current(self, node: str, report: Report) -> None:
        pause = 0.0
        while not self._over.wait(pause):
            began = time.monotonic()
            try:
                moment = self._send(node, report)
                pause = max(0.0, moment + self._config.interval - time.monotonic())
                with self._lock:
                    if not self._over.is_set():
                        report.note_copy(moment, pause)
            except (HaError, OSError) as error:
                with self._lock:
                    self._sending.pop(node, None)
                    if not self._over.is_set():
                        # A long stream that fails each time must not take the whole line.
                        rest = min(LONGEST_REST, time.monotonic() - began) if report.failures else 0.0
                        pause = max(rest, report.note_failure(error))

    def _send(self, node: str, report: Report) -> float:
        """Do one round, and return the moment up to which the standby has every write."""
        stream = Stream(self._lines.open_line(node, self._config), self._disk, self._own.term, self._over)
        if report.failures:
            # No container is paused for a node that does not answer.
            report.theirs = stream.ask("confirm", copy=self._own, age=0.0)
        copy, moment = self._supply_snapshot(node)
        if report.theirs.copy == copy:
            report.theirs = stream.ask("confirm", copy=copy, age=time.monotonic() - moment)
        if report.theirs.copy != copy:
            before = stream.transfer(copy)
            with self._lock:
                self._holdings.note_snapshots(node, before.snapshots)
                keep = self._holdings.release_snapshots(node, self._disk.list_snapshots())
            report.theirs = stream.commit(copy, time.monotonic() - moment, sorted(keep))
            with self._lock:
                self._holdings.note_snapshots(node, report.theirs.snapshots)
        return moment

    def _supply_snapshot(self, node: str) -> tuple[Copy, float]:
        with self._lock:
            if self._over.is_set():
                raise ApplyError("the folder is no longer active")
            if self._newest is None or time.monotonic() >= self._due:
                self._newest, self._moment = self._renew_snapshot()
                self._due = self._moment + self._config.interval
            self._sending[node] = name_snapshot(self._newest)
            return self._newest, self._moment

    def _renew_snapshot(self) -> tuple[Copy, float]:
        """Return the newest snapshot, or a new one after a change."""
        disk = self._disk
        moment = time.monotonic()
        disk.confirm(time.time())
        newest = {name_snapshot(self._newest)} if self._newest else set()
        disk.delete_snapshots({*self._holdings.list_needed(disk.list_snapshots()), *self._sending.values(), *newest})
        if self._newest and not disk.has_changed(name_snapshot(self._newest)):
            return self._newest, moment
        copy = self._own._replace(serial=time.monotonic_ns())
        with pause_writers(self._config, disk.image.root, self._host):
            moment = time.monotonic()
            btrfs.take_snapshot(disk.live, disk.snapshots / name_snapshot(copy))
        return copy, moment


if __name__ == "__main__":
    serve_folders(SENDER, Folder)
