"""A store's repository of restic on this node. Each snapshot has one file, and the backup's name is REPOSITORY/FILE."""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

from osvc_ha.host import Host
from osvc_ha.machine import durable, scratch
from osvc_ha.machine.child import Redirection
from osvc_ha.planner.errors import ApplyError, ConfigError, ObserveError

from .password import provide_password
from .restic import INSTALL, OPEN_SECONDS, REMEDIES, Locked, Program

SUFFIX = ".restic"
# The names of tags.
FILE = "file"
BYTES = "bytes"
# Begins the name of a folder beside the repositories, in which a command has the plain copy of a backup.
FETCHED = ".fetched."
IN_USE = "lock"
BEGIN_ANEW = "move it away, and the next backup begins a new one"


class Unavailable(ObserveError):
    """This node lacks what any repository needs."""


class Stored(NamedTuple):
    """Describes a file in a repository."""

    name: str
    size: int
    snapshot: str


class _Restic(Program):
    remedies = REMEDIES | {"wrong password": f"it has another cluster's password, by which restic still reads it; {BEGIN_ANEW}"}


class Repository:
    """Adds, lists, fetches and removes files. Whoever changes it holds the lock of the service's backups."""

    def __init__(self, folder: Path, host: Host) -> None:
        self.folder = folder
        self._host = host

    @cached_property
    def _password(self) -> str:
        if not shutil.which("restic"):
            raise Unavailable(f"{self.folder}: restic is not installed; {INSTALL}")
        try:
            return provide_password(self._host)
        except ConfigError as error:
            raise Unavailable(f"{self.folder}: no agent has its password; run this as root on a node of OpenSVC") from error

    def _open(self, folder: Path | None = None) -> Program:
        # A cache would only copy what is on this node already.
        return _Restic(str(self.folder), str(folder or self.folder), {"RESTIC_PASSWORD": self._password}, ("--no-cache",), self._host)

    def list_files(self) -> list[Stored]:
        """Return our files; none before the first. A person's own snapshots are left out, so they are never removed."""
        if not self.folder.exists():
            return []
        own = (snapshot for snapshot in self._open().list_snapshots() if snapshot.tags.keys() >= {FILE, BYTES})
        return [Stored(snapshot.tags[FILE][0], int(snapshot.tags[BYTES][0]), snapshot.id) for snapshot in own]

    def add_file(self, file: Path) -> None:
        """Save a file, and read it back."""
        restic = self._open()
        if not self.folder.exists():
            self._begin()
        options = f"--stdin-filename={file.name}", f"--tag={FILE}={file.name}", f"--tag={BYTES}={file.stat().st_size}"

        def save() -> None:
            with file.open("rb") as source:
                restic.stream(Redirection(source=source), "backup", "--quiet", "--stdin", *options)

        self._outlast_dead_locks(save)
        # restic does not save again what an earlier backup has, so one damaged block would spoil all later backups.
        with open(os.devnull, "wb") as sink:
            try:
                restic.stream(Redirection(sink=sink), "dump", "--no-lock", "--quiet", f"--tag={FILE}={file.name}", "latest", file.name)
            except ApplyError as error:
                raise ApplyError(f"{error}; if that repository is damaged, {BEGIN_ANEW}") from error

    def _begin(self) -> None:
        """Make the repository under another name, because restic neither opens nor completes one whose `init` was interrupted."""
        part = self.folder.with_name(f".{self.folder.name}.part")
        if part.exists():
            self._host.remove_tree(part)
        self._open(part).run("init", seconds=OPEN_SECONDS)
        durable.rename(part, self.folder)

    def remove_files(self, files: Sequence[Stored]) -> None:
        """Remove files, and free their room."""
        if files:
            self._outlast_dead_locks(lambda: self._open().run("forget", "--quiet", "--prune", *(file.snapshot for file in files)))

    def _outlast_dead_locks(self, work: Callable[[], object]) -> None:
        """A restic that was killed leaves its lock. That of a restic which runs stays."""
        try:
            work()
        except Locked:
            self._open().run("unlock", seconds=OPEN_SECONDS)
            work()

    def fetch_file(self, name: str, into: Path) -> Path:
        """Write a file into a folder, and return its path. ConfigError if the repository lacks it."""
        found = next((file for file in self.list_files() if file.name == name), None)
        if found is None:
            raise ConfigError(f"{self.folder}: has no backup {name}; `osvc-ha backup SERVICE --list` shows the backups and their nodes")
        copy = into / name
        copy.touch(0o600)
        with copy.open("wb") as sink:
            self._open().stream(Redirection(sink=sink), "dump", "--no-lock", "--quiet", found.snapshot, name)
        return copy


@contextmanager
def provide_file(backup: Path, host: Host) -> Iterator[Path]:
    """Yield a backup as a plain file. One of a repository is copied beside that, where each backup has had room before it went in."""
    repository = backup.parent
    if repository.suffix != SUFFIX or backup.exists() or not repository.is_dir():
        yield backup
        return
    remove_left_copies(repository.parent, host)
    with ExitStack() as stack:
        try:
            folder = stack.enter_context(scratch.folder(host, repository.parent.absolute(), FETCHED))
            stack.enter_context(host.lock(folder / IN_USE, 1.0))
            file = Repository(repository.absolute(), host).fetch_file(backup.name, folder)
        except OSError as error:
            then = "write it elsewhere by `restic dump` (docs/backups.md), and name that file"
            raise ApplyError(f"{backup}: cannot be copied to {repository.parent}: {error.strerror}; {then}") from error
        yield file


def remove_left_copies(folder: Path, host: Host) -> None:
    """Remove the plain copies of commands that were killed. A command locks its folder before it writes the copy."""
    for left in {copy.parent for copy in folder.glob(f"{FETCHED}*/*") if copy.name != IN_USE}:
        with suppress(ApplyError), host.lock(left / IN_USE, 0.0):
            host.remove_tree(left)
