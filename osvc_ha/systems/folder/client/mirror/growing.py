"""Fits a mounted mirror to its files and to its disks."""

from __future__ import annotations

import threading
from collections.abc import Callable

from osvc_ha.host import Host
from osvc_ha.systems.folder.plan.mirror import MB
from osvc_ha.systems.folder.state import Half

from .disk import MirrorDisk
from .room import is_wasteful, plan_growth, plan_withheld

PARTNER_SECONDS = 10.0
TRIM_SECONDS = 60.0


class Growth:
    """Works in a thread of its own, because its writes may have to wait. size: what the files of both nodes have to have.

    read_partner: returns the partner's last answer. wake: has the partner told of a new size.
    """

    def __init__(self, disk: MirrorDisk, read_partner: Callable[[], Half], wake: Callable[[], None], host: Host) -> None:
        self._disk = disk
        self._read_partner = read_partner
        self._wake = wake
        self._host = host
        self.size = disk.read().half.size
        # A growth may have been cut short before this start.
        self._is_unfinished = True
        self._withheld: int | None = None
        self._trimmed_at = (0, 0)
        self._next_trim = 0.0

    def fit_size(self, over: threading.Event) -> None:
        """Do what is due."""
        disk = self._disk
        file_system = disk.file_system
        device = disk.resource.read_state()
        has_disk = device.disk != "Diskless"
        spare = disk.measure_spare() if has_disk else self._read_partner().spare
        usage = file_system.measure_usage()
        withheld = plan_withheld(usage, spare)
        if withheld != self._withheld:
            file_system.withhold_room(withheld)
            self._withheld = withheld
        # DRBD cannot grow while it copies, and this node cannot do without its peer until it has all data.
        if device.is_suspended or not device.is_current:
            return
        growth = plan_growth(usage, disk.config.headroom * MB, spare, device.is_connected and not device.is_in_sync)
        if growth and not self._is_unfinished:
            self.size += growth
            self._is_unfinished = True
        if self._is_unfinished:
            self._grow(over)
        taken = disk.resource.file.stat().st_blocks * 512
        if is_wasteful(usage, taken) and (taken, usage.used) != self._trimmed_at and self._host.monotonic() >= self._next_trim:
            self._next_trim = self._host.monotonic() + TRIM_SECONDS
            file_system.trim()
            self._trimmed_at = (disk.resource.file.stat().st_blocks * 512, usage.used)

    def _grow(self, over: threading.Event) -> None:
        resource = self._disk.resource
        if resource.read_size() < self.size:
            self._wake()
            self._host.wait(lambda: self._read_partner().size >= self.size or not resource.read_state().is_in_sync, PARTNER_SECONDS)
            with self._disk.opened():
                if over.is_set() or not resource.read_state().is_current:
                    return
                resource.extend_files(self.size)
                if self._read_partner().size < self.size or not resource.read_state().is_in_sync:
                    resource.disconnect()
            device = resource.read_state()
            if device.is_suspended:
                return
            # Without the lock: this waits for the writes, and they may wait for a new record.
            resource.resize(device.is_connected)
        self._disk.file_system.grow()
        self._is_unfinished = False
