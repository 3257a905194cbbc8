"""This node's half of a mirror, and its record."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace

from osvc_ha.cluster.conventions import COPIES, SNAPSHOT_DISK, SNAPSHOTS
from osvc_ha.cluster.folder_warnings import NEARLY_FULL, READ_ONLY
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.folder.client.disk import RECORD, Disk
from osvc_ha.systems.folder.client.saved_half import SavedHalf, read_saved_half, remove_saved_half, write_saved_half
from osvc_ha.systems.folder.config import ORDERS, Config
from osvc_ha.systems.folder.plan.mirror import MB, is_passed_over
from osvc_ha.systems.folder.state import NEW, Half, Pairing, Record
lazy from osvc_ha.systems.folder.client.snapshots.disk import SnapshotDisk

from .file_system import FileSystem
from .programs import explain_lack, load_modules
from .resource import Line, Resource
from .room import is_stunted, measure_spare

WARN_SHARE = 0.15
WARN_BYTES = 10240 * MB


class MirrorDisk(Disk):
    """Reads and changes one mirror's directory. Reading touches no file in the mirror, whose writes may be waiting."""

    def __init__(self, config: Config, host: Host) -> None:
        super().__init__(config, host)
        self.resource = Resource(config, host)
        self.file_system = FileSystem(config, self.resource, host)

    def read(self) -> Record:
        """Return the record."""
        saved = read_saved_half(self._home, self._host)
        half = self._observe_half(saved)
        is_active = self.config.runtime(ORDERS).exists()
        return Record(
            promised=saved.promised,
            filled=self.has_plain_data(),
            active=is_active,
            aside=tuple(str(self._aside / name) for name in self._host.names(self._aside)),
            warnings=tuple(self._list_warnings(half, is_active)),
            pairing=saved.pairing,
            half=half,
        )

    def _observe_half(self, saved: SavedHalf) -> Half:
        resource = self.resource
        size = taken = 0
        with suppress(FileNotFoundError):
            found = resource.file.stat()
            size = found.st_size
            taken = found.st_blocks * 512
        has_failed = bool(size) and resource.failed.exists()
        return Half(
            size=size,
            taken=taken,
            spare=self.measure_spare(),
            bond=saved.bond if size else "",
            port=resource.read_port(),
            device=resource.read_state(),
            has_failed=has_failed,
            is_ahead=has_failed and saved.is_ahead,
            lack=explain_lack(self._host),
            former=self._find_former(),
        )

    def _measure_disk(self) -> tuple[int, int]:
        """Return its free bytes, and all."""
        found = os.statvfs(next(path for path in (self._home, *self._home.parents) if path.exists()))
        return found.f_bavail * found.f_frsize, found.f_blocks * found.f_frsize

    def measure_spare(self) -> int:
        """Return the bytes by which the file may still fill up."""
        return measure_spare(*self._measure_disk())

    def _list_warnings(self, half: Half, is_active: bool) -> Iterator[str]:
        if half.lack:
            yield f"it cannot run this service: {half.lack}"
        free, total = self._measure_disk()
        if half.size and free < min(WARN_SHARE * total, WARN_BYTES):
            yield f"{self._home} has room for {half.spare // MB} MB more, and its disk has {free // MB} MB free; make room on that disk"
        if is_active and self.file_system.is_read_only:
            yield f"{self.file_system.root} {READ_ONLY}; restart {self.config.path}"
        if is_active and self.file_system.is_mounted and is_stunted(self.file_system.measure_usage(), half.spare):
            why = "see /run/osvc_ha/mirrors/log" if half.device.is_current else "it grows when this node has its copy"
            yield f"{self.config.data} {NEARLY_FULL}; {why}"
        if half.port and not half.size:
            yield f"{self.resource.file} was removed; move {self.config.path} to another node"

    def write(self, record: Record) -> None:
        """Save a record."""
        write_saved_half(self._home, SavedHalf(record.promised, record.pairing, record.half.bond, record.half.is_ahead))

    def _recover(self) -> None:
        """DRBD and ext4 do that by themselves."""

    def _find_former(self) -> str:
        if (self._home / f"{SNAPSHOT_DISK}.img").exists():
            return SNAPSHOTS
        return COPIES if (self._home / RECORD).exists() else ""

    def retire_former(self) -> None:
        """Set the files of the earlier method aside, because the mirror has the data now."""
        if method := self._find_former():
            kind = SnapshotDisk if method == SNAPSHOTS else Disk
            kind(replace(self.config, method=method), self._host).abandon()

    def abandon(self) -> None:
        """Leave nothing of the mirror from which a later service would start."""
        self._set_file_aside()
        if self.config.data.is_symlink() and not self._find_former():
            self.config.data.unlink()
        remove_saved_half(self._home, self._host)

    def _set_file_aside(self) -> None:
        self.resource.take_down()
        if self.resource.file.exists():
            self._move_aside(self.resource.file)
        self.resource.remove_files()

    def verify(self) -> None:
        """Have DRBD say whether the file is a whole copy."""
        resource = self.resource
        load_modules(self._host)
        with self.opened() as record:
            half = record.half
            if not half.size or half.lack or record.active or half.device.disk not in ("", "Diskless"):
                return
            # A file that DRBD cannot take counts as no copy, and the other holder replaces it.
            with suppress(ApplyError):
                if half.has_failed:
                    self.write(record._replace(half=half._replace(is_ahead=resource.is_ahead())))
                    return
                if resource.unsettled.exists():
                    resource.forget_generation()
                resource.attach()

    def take_pairing(self, record: Record, pairing: Pairing, local: str) -> Record:
        """Record a Pairing, unless a later one is known. Data that a start has passed over is set aside."""
        if pairing.age <= record.pairing.age:
            return record
        if record.half.size and is_passed_over(record.pairing, pairing, local):
            self._set_file_aside()
        self.write(record._replace(pairing=pairing))
        return self.read()

    def enter_pair(self, record: Record, local: str, size: int) -> None:
        """Have a file that DRBD may connect to the other node of the pair. A holder's data is never touched."""
        resource = self.resource
        pairing = record.pairing
        half = record.half
        if half.lack:
            raise ApplyError(half.lack)
        is_holder = local in pairing.holders and bool(half.size)
        is_stranger = half.bond != pairing.bond
        if is_stranger and not is_holder and (pairing.stage == NEW or not half.size):
            resource.remove_files()
        resource.extend_files(size)
        if not is_holder and (is_stranger or half.has_failed):
            resource.forget_generation()
        if is_stranger:
            self.write(record._replace(half=half._replace(bond=pairing.bond)))
        if not resource.failed.exists():
            resource.attach()

    def revive_file(self) -> None:
        """Go on from a file whose last write has failed. It is as after a power cut at that moment."""
        self.resource.take_down()
        self.resource.attach()
        self._host.remove(self.resource.failed)

    def connect_peer(self, record: Record, local: str, own: str, peer: str, port: int) -> None:
        """Connect to the other node of the pair. own, peer: the addresses."""
        self.resource.connect(Line(own, peer, port, record.pairing.bond), local in record.pairing.holders)

    def fail_writes(self) -> None:
        """End the programs whose writes wait, without confirming one of those."""
        if self.file_system.is_mounted:
            self.file_system.kill_users()
        self.resource.fail_writes()

    def detach(self) -> None:
        """Free DRBD's resource and the loop devices."""
        with self.opened():
            self.resource.take_down()
