"""A service's numbered backups on this node: their names, how many stay, and the command that takes one off the node.

Each is written as a file, and then moves into a repository. If that fails, the file stays, as do those of releases without repositories.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

from osvc_ha.cluster.types import short_name
from osvc_ha.host import Host
from osvc_ha.machine import durable
from osvc_ha.planner.errors import ApplyError, HaError

from .kinds import SECONDS, Saved, Storage
from .repository import SUFFIX, Repository, Stored, Unavailable, remove_left_copies
from .retention import choose_kept

TIME = "%Y%m%dT%H%M%S"


class Numbered(NamedTuple):
    """Describes a backup. After a jump of the clock, only the numbers say which is the oldest. stored: None for a plain file."""

    number: int
    time: float
    path: Path
    stored: Stored | None = None


class Series:
    """Takes and lists backups. path: the service's. suffix: of its system's files."""

    def __init__(self, storage: Storage, path: str, suffix: str, host: Host) -> None:
        self._storage = storage
        self._folder = storage.folder
        self._path = path
        self._name = short_name(path)
        self._suffix = suffix
        self._host = host
        self._repository = Repository(storage.folder / f"{self._name}{SUFFIX}", host)

    def list_backups(self) -> list[Saved]:
        """Return the backups, the oldest first. A repository that does not open hides no plain file."""
        files = self._list_plain()
        stored = []
        try:
            stored = self._list_stored()
        except HaError as error:
            if not files:
                raise
            self._storage.tell(str(error))
        # The plain file wins, because it stays when its copy could not be read back.
        by_name = {backup.path.name: backup for backup in (*stored, *files)}
        return [
            Saved(str(backup.path), backup.time, backup.stored.size if backup.stored else backup.path.stat().st_size)
            for backup in sorted(by_name.values())
        ]

    def take_backup(self, write: Callable[[Path], None]) -> str:
        """Return the name of a new backup. write: fills a file."""
        durable.make_folders(self._folder, 0o700)
        with self._host.lock(self._folder / f".{self._name}.lock", 1.0):
            remove_left_copies(self._folder, self._host)
            stored = []
            # Whatever ails the repository, the backup is taken. Its way into the repository then has the same error.
            with suppress(HaError):
                stored = self._list_stored()
            new = self._write_next(stored, write)
            self._remove_plain(stored)
            failures = []
            is_stored = False
            try:
                is_stored = self._store_file(new.path)
            except (HaError, OSError) as error:
                failures.append(f"it is not encrypted: {error}")
            try:
                if is_stored:
                    failures += self._remove_stored(stored, new)
                failures += self._run_command(new.path)
            finally:
                if is_stored:
                    new.path.unlink(missing_ok=True)
        name = self._repository.folder / new.path.name if is_stored else new.path
        if failures:
            raise ApplyError(f"{name} is saved, but {'; and '.join(failures)}")
        return str(name)

    def _parse_name(self, path: Path, stored: Stored | None = None) -> Numbered | None:
        found = re.fullmatch(rf"{re.escape(self._name)}-(\d{{6,}})-(\d{{8}}T\d{{6}}Z)\.{self._suffix}", path.name)
        if found is None:
            return None
        return Numbered(int(found[1]), datetime.strptime(found[2], f"{TIME}%z").timestamp(), path, stored)

    def _list_plain(self) -> list[Numbered]:
        found = (self._parse_name(self._folder / name) for name in self._host.names(self._folder))
        return sorted(filter(None, found))

    def _list_stored(self) -> list[Numbered]:
        found = (self._parse_name(self._repository.folder / file.name, file) for file in self._repository.list_files())
        return sorted(filter(None, found))

    def _write_next(self, stored: Sequence[Numbered], write: Callable[[Path], None]) -> Numbered:
        # A repository that does not open tells no numbers, and a file with a low one would be the first to go.
        counter = self._folder / f".{self._name}.number"
        noted = self._host.read(counter) or ""
        last = int(noted) if noted.isdecimal() else 0
        number = 1 + max([last, *(backup.number for backup in (*stored, *self._list_plain()))])
        now = datetime.now(UTC)
        file = self._folder / f"{self._name}-{number:06}-{now:{TIME}}Z.{self._suffix}"
        write_whole(self._folder / f".{self._name}.part", file, write)
        with suppress(ApplyError):
            self._host.replace(counter, str(number), 0o600)
        return Numbered(number, now.timestamp(), file)

    def _store_file(self, file: Path) -> bool:
        """Put a file into the repository. Return False on a node that can have none."""
        is_first = not self._repository.folder.exists()
        try:
            self._repository.add_file(file)
        except Unavailable as error:
            self._storage.tell(f"the backup is a plain file, and not encrypted: {error}")
            return False
        if is_first:
            show = f"osvc-ha password {self._path} --backups"
            self._storage.tell(f"the backups are encrypted; keep their password outside of the cluster: `{show}`")
        return True

    def _remove_plain(self, stored: Sequence[Numbered]) -> None:
        """Each file takes its full size, so none stays for its day or its week."""
        files = self._list_plain()
        last = sorted({backup.number for backup in (*stored, *files)})[-self._storage.keep :]
        for file in files:
            if file.number not in last:
                file.path.unlink()

    def _remove_stored(self, stored: Sequence[Numbered], new: Numbered) -> list[str]:
        """Return what has failed."""
        kept = choose_kept([*stored, new], self._storage.keep)
        try:
            self._repository.remove_files([backup.stored for backup in stored if backup.stored and backup not in kept])
        except HaError as error:
            return [f"the oldest backups are not removed: {error}"]
        return []

    def _run_command(self, file: Path) -> list[str]:
        """Return what has failed."""
        if not self._storage.command.strip():
            return []
        done = self._host.run(["sh", "-c", f'{self._storage.command} "$1"', "sh", str(file)], SECONDS)
        return [f"--command has failed: {done.words}"] if done.code else []


def write_whole(part: Path, file: Path, write: Callable[[Path], None]) -> None:
    """Write a file, and give it its name when all of it is on disk."""
    try:
        part.unlink(missing_ok=True)
        part.touch(0o600, exist_ok=False)
        write(part)
        with open(part, "rb") as written:
            os.fsync(written.fileno())
        durable.rename(part, file)
    except OSError as error:
        raise ApplyError(f"{file}: cannot be written: {error.strerror}; the older backups stay") from error
    finally:
        part.unlink(missing_ok=True)
