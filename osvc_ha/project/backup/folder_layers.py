"""Saves a folder as it is in one moment, and makes that folder again from its layers.

A folder by snapshots needs one snapshot. Any other one is saved while it is in use, and what has changed since then is copied while its
writers are paused. That second layer also has the list of all entries.
"""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import stat
from collections.abc import Iterable
from pathlib import Path
from typing import Protocol

from osvc_ha.admin.operations.file_copies import RSYNC
from osvc_ha.cluster.conventions import SNAPSHOT_DISK
from osvc_ha.host import Host
from osvc_ha.machine.confinement import SOURCE, TARGET, VANISHED, confine_folder
from osvc_ha.machine.untrusted import open_parent, walk_entries
from osvc_ha.planner.errors import ApplyError
from osvc_ha.plugins.backups.kinds import SECONDS
from osvc_ha.plugins.saving import Facts, Saver

# The names of facts: the list of all entries, and the one file of a mount that is no folder.
LISTING = "listing"
FILE = "file"
ON_SNAPSHOTS = re.compile(rf"(/var/lib/osvc_ha/folders/[^/]+/{SNAPSHOT_DISK})/live/(.+)")
# A write within one tick of the kernel's clock leaves a file's times as they are.
TICK = 0.02
Listing = dict[bytes, bytes]


class FolderSaver(Saver, Protocol):
    """Also tells when the pause is near."""

    def await_last_call(self) -> None:
        """Wait until every other part has saved what it can without a pause."""


def save_folder(current: str, saver: FolderSaver, host: Host) -> Facts:
    """Save a folder or a file that containers write to."""
    path = Path(os.path.realpath(current))
    if (found := ON_SNAPSHOTS.fullmatch(str(path))) and path.is_dir():
        return _save_snapshot(Path(found[1]), found[2], saver, host)
    if not path.is_dir():
        with saver.moment():
            facts = copy_file(path, saver.scratch, host)
        saver.add(saver.scratch)
        return facts
    # A write through mmap changes a file's date only once between two flushes.
    _run(["sync", "--file-system", str(path)], host)
    changes = _Changes(path, saver.scratch, host)
    saver.add(path)
    changes.copy()
    saver.await_last_call()
    changes.copy()
    with saver.moment():
        listing = changes.copy()
    name = f".osvc_ha-{os.urandom(8).hex()}"
    (changes.layer / name).write_bytes(b"".join(entry + b"\0" for entry in listing))
    top = path.stat()
    os.chown(changes.layer, top.st_uid, top.st_gid)
    shutil.copystat(path, changes.layer)
    saver.add(changes.layer)
    return {LISTING: name}


def copy_file(file: Path, to: Path, host: Host) -> Facts:
    """Copy a mount that is a single file into an empty folder."""
    _run([*confine_folder(SOURCE, file.parent), *RSYNC, f"{SOURCE}/{file.name}", f"{to}/{FILE}"], host)
    return {FILE: FILE}


def _save_snapshot(root: Path, inside: str, saver: Saver, host: Host) -> Facts:
    held = root / f"backup-{hashlib.sha256(inside.encode()).hexdigest()[:8]}"
    delete = ["btrfs", "subvolume", "delete", str(held)]
    host.run(delete, SECONDS)
    try:
        with saver.moment():
            _run(["btrfs", "subvolume", "snapshot", "-r", str(root / "live"), str(held)], host)
        saver.add(held / inside)
    finally:
        Host().run(delete, SECONDS)
    return {}


class _Changes:
    """Copies the entries that differ from the last listing."""

    def __init__(self, folder: Path, scratch: Path, host: Host) -> None:
        self.layer = scratch / "changes"
        self._names = scratch / "names"
        self._host = host
        self._view = confine_folder(SOURCE, "/", str(folder).lstrip("/"))
        self.layer.mkdir()
        self._known = self._list_entries()

    def _list_entries(self) -> Listing:
        """An entry that is changing gets no times, so the next listing differs."""
        recent = f"@{self._host.now() - TICK:.3f}"
        formats = ("-fprintf", str(self._names), "%y %i %C@ %s/%P\\0"), ("-fprintf", f"{self._names}.recent", "%P\\0")
        done = self._host.run([*self._view, "env", "LC_ALL=C", "find", SOURCE, *formats[0], "-newerct", recent, *formats[1]], SECONDS)
        if done.code and any("No such file" not in line for line in done.err.splitlines()):
            raise ApplyError(done.words)
        found = {entry: facts for facts, _, entry in (row.partition(b"/") for row in self._names.read_bytes().split(b"\0")[:-1])}
        for entry in Path(f"{self._names}.recent").read_bytes().split(b"\0")[:-1]:
            found[entry] = os.urandom(8)
        return found

    def copy(self) -> Listing:
        """Return the new listing."""
        listing = self._list_entries()
        if changed := [entry for entry, facts in listing.items() if entry and self._known.get(entry) != facts]:
            self._names.write_bytes(b"".join(b"./" + entry + b"\0" for entry in changed))
            options = "--ignore-times", "--force", "--from0", f"--files-from={self._names}", "--ignore-missing-args"
            _run([*self._view, *confine_folder(TARGET, self.layer), *RSYNC, *options, f"{SOURCE}/", f"{TARGET}/"], self._host, VANISHED)
        self._known = listing
        return listing


def _run(argv: Iterable[str], host: Host, *tolerated: int) -> None:
    if (done := host.run(list(argv), SECONDS)).code not in (0, *tolerated):
        raise ApplyError(" ".join(done.words.splitlines()[:2]))


def lay_over(layer: Path, folder: Path, host: Host) -> None:
    """Put the entries of a layer into a folder. No link in either is followed."""
    views = *confine_folder(SOURCE, layer), *confine_folder(TARGET, folder)
    _run([*views, *RSYNC, "--ignore-times", "--force", f"{SOURCE}/", f"{TARGET}/"], host)


def finish_folder(folder: Path, facts: Facts, host: Host) -> Path:
    """Remove what was gone in the moment, and return the folder or the file."""
    if FILE in facts:
        return folder / FILE
    if LISTING in facts:
        listed = {os.fsdecode(row) for row in (folder / facts[LISTING]).read_bytes().split(b"\0")[:-1]}
        for name, entry in sorted((pair for pair in walk_entries(folder) if pair[0] not in listed), key=lambda pair: -len(pair[0])):
            with open_parent(folder, name) as (parent, last):
                (os.rmdir if stat.S_ISDIR(entry.st_mode) else os.unlink)(last, dir_fd=parent)
    return folder
