"""Takes snapshots from the active node."""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, HaError, UnsafePlan
from osvc_ha.systems.folder.client.link import Link
from osvc_ha.systems.folder.client.receiver import SendingReceiver
from osvc_ha.systems.folder.config import Config
from osvc_ha.systems.folder.state import Copy, Term, copy_from

from .chain import find_common, name_snapshot
from .disk import SnapshotDisk
from .room import MB
from .stream import Stream


class SnapshotReceiver(SendingReceiver):
    """A round is ``offer``, a stream and ``take``. A round without changes is ``confirm``."""

    words = (*SendingReceiver.words, "confirm", "offer", "take", "abandon")
    disk: SnapshotDisk

    def __init__(self, config: Config, host: Host) -> None:
        super().__init__(config, host)
        self._upkeep = ExitStack()
        self._stream = ""

    def send_once(self, link: Link, term: Term, copy: Copy, age: float) -> None:
        """Send the snapshot, which a writer that has lost its power takes now."""
        Path(self._config.runtime_dir).mkdir(parents=True, exist_ok=True)
        self.disk.seal(copy)
        Stream(link, self.disk, term).send_once(copy, age)

    def confirm(self, term: Sequence[Any], copy: Any, age: float) -> None:
        """Note that this copy is still current, if this node has it."""
        with self._obeying(term) as record:
            if record.copy == copy_from(copy):
                self.disk.confirm(time.time() - age)

    def offer(self, term: Sequence[Any], stream: str, parents: Sequence[str], size: int) -> None:
        """Make a directory for a stream. parents: the sender's snapshots. size: the bytes of all its files."""
        with self._obeying(term):
            self.disk.supply_image()
            if not self._stream:
                self._upkeep.enter_context(self.disk.image.tended())
            self._stream = stream
            if parent := find_common(parents, self.disk.list_snapshots()):
                self.disk.prepare_parent(parent)
            elif size > (left := self.disk.image.measure_room().left):
                raise ApplyError(f"{self._config.directory} has room for {left // MB} MB, and the files need {size // MB} MB; make room")
            self.disk.make_incoming(stream)

    def take(self, term: Sequence[Any], copy: Any, stream: str, age: float, keep: Sequence[str]) -> None:
        """Make a snapshot this node's copy, and delete the others but ``keep``."""
        new = copy_from(copy)
        with self._obeying(term) as record:
            if record.copy and new[:2] < record.copy[:2]:
                raise UnsafePlan("it has a newer copy, and keeps that")
            self.disk.accept(record, new, stream, age)
            self.disk.delete_snapshots({*keep, name_snapshot(new)})

    def abandon(self) -> None:
        """Set the snapshots aside, because the service has a plain folder now."""
        with self.disk.opened() as record:
            if record.active:
                raise UnsafePlan(f"the folder is active there; stop {self._config.path} there")
            self.disk.abandon()

    def close(self) -> None:
        """Delete the rest of this sender's stream."""
        self._upkeep.close()
        if self._stream and (self.disk.incoming / self._stream).exists():
            with suppress(HaError), self.disk.opened():
                if (self.disk.incoming / self._stream).exists():
                    self.disk.discard_incoming()
