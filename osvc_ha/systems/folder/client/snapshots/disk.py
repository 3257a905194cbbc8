"""This node's snapshots and its record.

``data`` is a link to the subvolume ``live``, which only the node that wrote last has. A snapshot arrives in ``incoming``. When all of it is
on the disk, it moves to ``snapshots``, and then the record names it. So no start ever finds a part of one.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path

from osvc_ha.cluster.folder_warnings import READ_ONLY
from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.systems.folder.client.disk import Disk, name_aside
from osvc_ha.systems.folder.client.link import LONGEST
from osvc_ha.systems.folder.config import FINISH, ORDERS, Config
from osvc_ha.systems.folder.state import FINAL, Copy, Record

from . import btrfs, leftovers
from .chain import identify_copy, name_snapshot, sort_snapshots
from .image import Image
from .room import warn_of_room

LIVE = "live"
# In runtime_dir. CONFIRMED has the copy's age as its time. UNPAUSED says why the containers were not paused.
CONFIRMED = "confirmed"
UNPAUSED = "unpaused"
# After a boot, a copy counts as up to so much older than it is. That spares an idle folder a write in each round.
CONFIRM_SECONDS = 300.0
VERIFY_SECONDS = 1.0


class SnapshotDisk(Disk):
    """Reads and changes one folder's snapshots."""

    def __init__(self, config: Config, host: Host) -> None:
        super().__init__(config, host)
        self.image = Image(self._home, host)
        self.live, self.snapshots, self.incoming, self._inner_aside = (
            self.image.root / name for name in (LIVE, "snapshots", "incoming", "aside")
        )

    def list_snapshots(self) -> list[str]:
        """Return the whole snapshots, the newest last."""
        return sort_snapshots(self._host.names(self.snapshots))

    def _observe(self) -> Record:
        """After a failed write or a damaged tree, btrfs may answer any question with an error. The status and the stop have to go on."""
        if self.image.is_read_only:
            warning = f"{self.image.root} {READ_ONLY}; make room, and restart {self.config.path}"
            return Record(filled=True, active=self.config.runtime(ORDERS).exists(), warnings=(warning,))
        try:
            return self._observe_files()
        except (OSError, ObserveError) as error:
            damage = f"{self.image.file} cannot be read ({error})"
            return Record(filled=True, active=self.config.runtime(ORDERS).exists(), damage=damage, warnings=(damage,))

    def _observe_files(self) -> Record:
        found = super()._observe()
        aside = (*found.aside, *(str(self._inner_aside / name) for name in self._host.names(self._inner_aside)))
        damage = self.image.find_damage()
        warnings = tuple(filter(None, self._list_warnings(found.active, damage)))
        return found._replace(aside=aside, snapshots=() if damage else self.list_snapshots(), damage=damage, warnings=warnings)

    def _list_warnings(self, active: bool, damage: str) -> Iterator[str]:
        if not self.image.is_mounted:
            return
        if not self.image.file.exists():
            yield f"{self.image.file} was removed; move {self.config.path} to another node" if active else ""
            return
        yield warn_of_room(self.image.measure_room(), self.config.directory)
        if active:
            yield damage and f"{damage}; move {self.config.path} to another node, and check this disk"
            yield self._host.read(self.config.runtime(UNPAUSED)) or ""
            with suppress(OSError):
                yield leftovers.warn_of_nested(self.live, self.config.path)

    def _is_filled(self) -> bool:
        with suppress(OSError):
            return super()._is_filled() or (not self.live.exists() and bool(self.list_snapshots()))
        return True

    def _is_whole(self, kept: Record, found: Record) -> bool:
        if self.image.is_read_only:
            return True
        # What the application is writing is still the newest, and a stream fails rather than carry a damaged block.
        if found.active:
            return bool(found.damage) or self.live.exists()
        if found.damage or not kept.copy or not self.image.file.exists():
            return False
        return not self.image.is_mounted or self.live.exists() or name_snapshot(kept.copy) in found.snapshots

    def _read_confirmation(self) -> float:
        with suppress(FileNotFoundError):
            return self.config.runtime(CONFIRMED).stat().st_mtime
        return super()._read_confirmation()

    def write(self, record: Record) -> None:
        """Save a record."""
        super().write(record)
        self.config.runtime(CONFIRMED).unlink(missing_ok=True)

    def confirm(self, moment: float) -> None:
        """Note that the copy was current at that time, mostly in memory."""
        if abs(moment - super()._read_confirmation()) > CONFIRM_SECONDS:
            super().confirm(moment)
        if not (file := self.config.runtime(CONFIRMED)).exists():
            self._host.replace(file, "", 0o600)
        os.utime(file, (moment, moment))

    def _recover(self) -> None:
        image = self.image
        is_active = self.config.runtime(ORDERS).exists()
        # A stop has ended the containers, and can then send what was on the disk before the error.
        is_failed = image.is_read_only and (not is_active or self.config.runtime(FINISH).exists())
        if is_failed or (image.is_mounted and not image.file.exists() and not is_active):
            self._end_streams()
            image.unmount()
        if image.file.exists() and not image.is_mounted:
            image.mount()

    def verify(self) -> None:
        """Check as many checksums as a start has time for."""
        with self.opened():
            if self.image.is_mounted:
                self.image.scrub_briefly(VERIFY_SECONDS)

    def supply_image(self) -> None:
        """Have a sound file system mounted, without the rest of any stream."""
        if self.image.find_damage():
            self.set_image_aside()
        if not self.image.file.exists():
            self.image.create()
        for directory in (self.snapshots, self.incoming, self._inner_aside):
            directory.mkdir(0o700, exist_ok=True)
        self.discard_incoming()

    def set_image_aside(self) -> None:
        """Unmount the file, and keep it in ``aside``."""
        self._end_streams()
        self.image.unmount()
        if self.image.file.exists():
            self._move_aside(self.image.file)

    def abandon(self) -> None:
        """Leave nothing from which a later service would start."""
        self.set_image_aside()
        self._host.remove(self._record)
        if self.config.data.is_symlink():
            self.config.data.unlink()

    def _end_streams(self) -> None:
        """The `btrfs receive` of a node that has died would wait for hours."""
        for stream in processes.search(lambda found: found.argv[-1].startswith(f"{self.incoming}/"), self._host, ("btrfs",)):
            self._host.kill(stream.pid, signal.SIGKILL)

    def discard_incoming(self) -> None:
        """Delete what has not become a whole snapshot."""
        if left := self._host.names(self.incoming):
            self._end_streams()
        for directory in (self.incoming / name for name in left):
            for name in self._host.names(directory):
                btrfs.delete_subvolume(directory / name)
            directory.rmdir()

    def open_data(self, record: Record) -> None:
        """Make ``live`` from the record's snapshot. A node that wrote last goes on with its own, unless somebody has emptied that."""
        self.supply_image()
        names = self.list_snapshots()
        source = name_snapshot(record.copy) if record.copy else next(reversed(names), "")
        if source in names and not self._host.names(self.live):
            if self.live.exists():
                btrfs.delete_subvolume(self.live)
            btrfs.take_snapshot(self.snapshots / source, self.live, writable=True)
        elif not self.live.exists():
            self._create_live()
        self.link_data(self.live)

    def _create_live(self) -> None:
        """It gets the files of a plain ``data``."""
        draft = self.make_incoming() / LIVE
        btrfs.create_subvolume(draft)
        draft.chmod(0o755)
        if self.has_plain_data():
            with self.image.tended():
                self._run("cp", "--archive", f"{self.config.data}/.", str(draft), seconds=LONGEST)
        btrfs.sync_all(self.image.root)
        draft.rename(self.live)
        draft.parent.rmdir()
        btrfs.sync_all(self.image.root)

    def make_incoming(self, name: str = "own") -> Path:
        """Return a new directory for one subvolume."""
        (directory := self.incoming / name).mkdir()
        return directory

    def seal(self, copy: Copy) -> None:
        """Have a snapshot of this node's copy. Nobody writes to it any more."""
        if not (snapshot := self.snapshots / name_snapshot(copy)).exists():
            with self.image.tended():
                leftovers.flatten_nested(self.live, self._inner_aside, self._host)
            btrfs.take_snapshot(self.live, snapshot)

    def has_changed(self, name: str) -> bool:
        """Has anything been written since a snapshot, in this boot? That includes writes through mmap."""
        btrfs.sync_all(self.image.root)
        return btrfs.read_subvolume(self.live).changed != btrfs.read_subvolume(self.snapshots / name).changed

    def prepare_parent(self, name: str) -> None:
        """Before version 6.10.1, `btrfs receive` finds the source of a reflink only in a snapshot that was received."""
        if not (own := btrfs.read_subvolume(snapshot := self.snapshots / name)).received:
            twin = self.make_incoming() / name
            btrfs.take_snapshot(snapshot, twin, writable=True)
            btrfs.mark_received(twin, own)
            # A stream that was cut off may still read it.
            with suppress(PermissionError):
                btrfs.delete_subvolume(snapshot)
                btrfs.take_snapshot(twin, snapshot)
            btrfs.delete_subvolume(twin)
            twin.parent.rmdir()

    def accept(self, before: Record, copy: Copy, stream: str, age: float) -> None:
        """Make a snapshot this node's copy. stream: its directory in ``incoming``; "" if it is in ``snapshots`` already."""
        name = name_snapshot(copy)
        if stream:
            arrived = self.incoming / stream / name
            if not arrived.exists() or not ((facts := btrfs.read_subvolume(arrived)).received and facts.read_only):
                raise ApplyError("the snapshot has not arrived whole, or another transfer has come between")
            btrfs.sync_all(self.image.root)
            # A read-only subvolume cannot be moved. Its snapshot counts as received too.
            btrfs.take_snapshot(arrived, self.snapshots / name)
            btrfs.delete_subvolume(arrived)
            arrived.parent.rmdir()
        elif name not in before.snapshots:
            raise ApplyError("the snapshot has disappeared")
        if self.live.exists():
            self._retire_live(copy)
            btrfs.sync_all(self.image.root)
        self.link_data(self.live)
        self.write(Record(copy, before.promised, age=age))

    def _retire_live(self, successor: Copy) -> None:
        """Set it aside if it has a write that the successor lacks."""
        earlier = (name for name in reversed(self.list_snapshots()) if name != name_snapshot(successor))
        base = next((name for name in earlier if successor.contains(identify_copy(name))), "")
        # What btrfs replays from its log after a power cut does not count as a change. So without a stop the files are compared.
        is_sent = base and identify_copy(base).serial == FINAL and not self.has_changed(base) and not btrfs.list_nested(self.live)
        if not is_sent and (changes := leftovers.list_changes(self.live, self.snapshots / base if base else None)):
            (aside := self._inner_aside / name_aside()).mkdir()
            (aside / "changes.txt").write_text(changes, encoding="utf-8")
            self.live.rename(aside / "files")
        else:
            btrfs.delete_subvolume(self.live)

    def delete_snapshots(self, keep: Collection[str]) -> None:
        """Delete all snapshots but these. One that a stream still reads stays until the next call."""
        for name in (name for name in self.list_snapshots() if name not in keep):
            with suppress(PermissionError):
                btrfs.delete_subvolume(self.snapshots / name)
