"""This node's copy and its record.

Changes arrive beside ``data``. When all of them are on the disk, a journal is written, and they are renamed into place. Whoever opens the
folder next repeats an unfinished journal. So a power cut leaves the copy before the changes, or the one after them.
"""

from __future__ import annotations

import os
import stat
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, NamedTuple

from osvc_ha.cluster.conventions import OPEN_FOLDER, SNAPSHOT_DISK
from osvc_ha.host import Host
from osvc_ha.machine.accounts import own_folder
from osvc_ha.machine.durable import sync_folder
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.records import DamagedRecord, Format
from osvc_ha.systems.folder.config import ORDERS, Config
from osvc_ha.systems.folder.state import MADE, Copy, Record, Term, record_from

from .saved_half import read_saved_half

SECONDS = 600.0
# The modes of the directory on the active node, and on a standby.
OPEN = OPEN_FOLDER
CLOSED = 0o710
RECORD = "record.json"


def name_aside() -> str:
    """Return a new name for what is set aside."""
    return f"{time.strftime('%Y-%m-%dT%H%M%SZ', time.gmtime())}.{os.urandom(2).hex()}"


class Saved(NamedTuple):
    """The part of a Record that is in its file. copy, promised: as ``record_from`` takes them."""

    copy: Any = None
    promised: Any = Term()
    filled: bool = False


class Journal(NamedTuple):
    """A commit that has begun. record: the new one. staged: a folder in ``incoming``. aside: a folder for what it replaces, or ""."""

    record: Mapping[str, Any]
    moment: float
    staged: str
    removed: Sequence[str]
    aside: str


SAVED_FORMAT = Format(Saved, 1, in_status=True)
JOURNAL_FORMAT = Format(Journal, 1)


class Disk:
    """Reads and changes one folder's directory. Every change needs ``opened``."""

    def __init__(self, config: Config, host: Host) -> None:
        self.config = config
        self._host = host
        self._home = Path(config.directory)
        self._record, self._journal, self._aside = (self._home / name for name in (RECORD, "journal.json", "aside"))
        self.incoming = self._home / "incoming"

    def read(self) -> Record:
        """Return the record. A copy that was removed or emptied behind our back counts as none."""
        found = self._observe()._replace(clock=time.time())
        if (text := self._host.read(self._record)) is None:
            return found
        try:
            kept = record_from(SAVED_FORMAT.load(text, self._record)._asdict())
        except (DamagedRecord, TypeError, LookupError) as error:
            raise ObserveError(f"{self._record}: is damaged; remove it, and this node gets a new copy") from error
        # A clock that was set back makes a copy older, not younger.
        age = abs(time.time() - self._read_confirmation())
        return found._replace(copy=kept.copy if self._is_whole(kept, found) else None, promised=kept.promised, age=age)

    def _observe(self) -> Record:
        """Return the fields that are not in the record's file."""
        aside = tuple(str(self._aside / name) for name in self._host.names(self._aside))
        return Record(filled=self._is_filled(), active=self.config.runtime(ORDERS).exists(), aside=aside)

    def _is_whole(self, kept: Record, found: Record) -> bool:
        return self.config.data.is_dir() and (found.filled or found.active or not kept.filled)

    def _read_confirmation(self) -> float:
        return self._record.stat().st_mtime

    def _is_filled(self) -> bool:
        with suppress(FileNotFoundError), os.scandir(self.config.data) as entries:
            return any(entries)
        return False

    @contextmanager
    def opened(self) -> Iterator[Record]:
        """Lock the folder, complete an interrupted change, and yield the record."""
        try:
            own_folder(self._home, "", OPEN)
            with self._host.lock(self._home / "lock", SECONDS):
                self._refuse_mirror()
                self._recover()
                yield self.read()
        except OSError as error:
            raise ApplyError(f"{error.filename or self._home}: {error.strerror or error}") from error

    def _refuse_mirror(self) -> None:
        if not self.config.is_mirror and read_saved_half(self._home, self._host).pairing.stage == MADE:
            raise ApplyError(f"{self._home} is a mirror by now; start {self.config.path} on that node, or set method=mirror")

    def _recover(self) -> None:
        if os.path.ismount(disk := self._home / SNAPSHOT_DISK) or disk.with_suffix(".img").exists():
            remedy = f"set method=snapshots, and run `osvc-ha unreplicate {self.config.path}` for a plain folder"
            raise ApplyError(f"{self._home} has its files in snapshots; {remedy}")
        self._replay()

    def detach(self) -> None:
        """Free what the kernel holds of this folder. Copies are plain files."""

    def verify(self) -> None:
        """Look for damage before a start. Copies have no checksums."""

    def open_data(self, record: Record) -> None:
        """Let the application use this node's copy."""
        self.config.data.mkdir(exist_ok=True)

    def has_plain_data(self) -> bool:
        """Is ``data`` a directory with files, and no link into a file system of ours?"""
        return not self.config.data.is_symlink() and bool(self._host.names(self.config.data))

    def link_data(self, live: Path) -> None:
        """Make ``data`` a link. While nothing is mounted it leads nowhere, so no program writes beside the folder."""
        data = self.config.data
        if self.has_plain_data():
            self._move_aside(data)
        elif not data.is_symlink() and data.exists():
            data.rmdir()
        if not data.is_symlink():
            data.symlink_to(live.relative_to(self._home))
            sync_folder(self._home)

    def abandon(self) -> None:
        """Leave nothing from which a later service would start."""
        if self.has_plain_data():
            self._move_aside(self.config.data)
        self.remove_tree(self.incoming)
        for file in (self._journal, self._record):
            self._host.remove(file)

    def _move_aside(self, entry: Path) -> None:
        self._aside.mkdir(0o700, exist_ok=True)
        (target := self._aside / name_aside()).mkdir()
        self._host.move(entry, target / entry.name)

    def admit_users(self, admitted: bool) -> None:
        """Open or close the directory to the node's users, who could run a container's setuid file. A mode that is not ours stays."""
        if stat.S_IMODE(self._home.stat().st_mode) == (CLOSED if admitted else OPEN):
            self._home.chmod(OPEN if admitted else CLOSED)

    def write(self, record: Record) -> None:
        """Save a record. The file's time holds the age, so an idle folder costs no write."""
        draft = self._record.with_suffix(".new")
        self._host.replace(draft, SAVED_FORMAT.dump(Saved(record.copy, record.promised, self._is_filled())), 0o600)
        os.utime(draft, (time.time() - record.age,) * 2)
        self._host.move(draft, self._record)

    def confirm(self, moment: float) -> None:
        """Note that the copy was current at that time of this node's clock."""
        os.utime(self._record, (moment, moment))

    def commit(self, before: Record, copy: Copy, moment: float, staged: Path, removed: Sequence[str]) -> None:
        """Turn the copy into a newer one, by the entries in ``staged`` and without the removed ones."""
        # Not at the top: a status check changes nothing.
        from .merging import Merge

        Merge(staged, self.incoming, None).discard_entries(removed)
        self._flush()
        aside = "" if copy.contains(before.copy) else name_aside()
        record = Record(copy, before.promised)._asdict()
        journal = Journal(record, moment, staged.name, removed, aside)
        self._host.replace(self._journal, JOURNAL_FORMAT.dump(journal), 0o600)
        self._replay()

    def _replay(self) -> None:
        if not self._journal.exists():
            return
        from .merging import Merge

        journal = JOURNAL_FORMAT.load(self._journal.read_text(), self._journal)
        aside = self._aside / journal.aside if journal.aside else None
        merge = Merge(self.config.data, self.incoming, aside)
        merge.discard_entries(journal.removed)
        merge.take_entries(self.incoming / journal.staged)
        self._flush()
        self.write(record_from(journal.record)._replace(age=time.time() - journal.moment))
        self._host.remove(self._journal)
        self.remove_tree(self.incoming)

    def remove_tree(self, path: Path) -> None:
        """Remove a directory of any depth, if it is there. Python's own function ends at its recursion limit."""
        if path.exists():
            self._run("rm", "-rf", "--one-file-system", str(path))

    def _flush(self) -> None:
        self._run("sync", "--file-system", str(self._home))

    def _run(self, *argv: str, seconds: float = SECONDS) -> None:
        done = self._host.run(argv, seconds)
        if done.code:
            raise ApplyError(done.words)
