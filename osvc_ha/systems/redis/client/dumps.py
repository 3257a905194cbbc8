"""A dump.rdb that a person has put into the server's folder: Redis ignores it while the append-only file is on.

So an append-only file is made from it. Since 4.0 such a file may begin with an RDB, so a copy of the dump under that name is one. The dump
itself stays where it was.
"""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine import untrusted
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.systems.redis.config import Config

DEFAULTS = {"appendonly": "no", "dbfilename": "dump.rdb", "appendfilename": "appendonly.aof", "appenddirname": "appendonlydir"}
# What the last stop left; it is removed when the server is started, which then writes dumps of its own.
NOTE = "dump.left"
# A field of a dump's header: its name and its value, each after its length.
HISTORY = re.compile(rb"\x07repl-id\x28([0-9a-f]{40})")
HEADER_BYTES = 512


def dump_file(folder: Path, host: Host) -> Path:
    """Return where the server of this folder saves its dump."""
    said = _settings(folder, host)
    return Path(said["dir"]) / said["dbfilename"]


def list_data_files(folder: Path, host: Host) -> dict[str, os.stat_result]:
    """Return the files, unless empty, that the server of this folder would load. Those of an unfinished copy or rewrite are left out."""
    said = _settings(folder, host)
    if said["appendonly"] == "yes":
        several = Path(said["dir"], said["appenddirname"])
        parts = [several / name for name in host.names(several) if name.startswith(said["appendfilename"])]
        files = [Path(said["dir"], said["appendfilename"]), *(part for part in parts if part.suffix != ".manifest")]
    else:
        files = [Path(said["dir"], said["dbfilename"])]
    found = {}
    for file in files:
        with suppress(OSError):
            found[file.name] = file.lstat()
    return {name: facts for name, facts in found.items() if facts.st_size}


def read_history(folder: Path, host: Host) -> str:
    """Return the replication id under which the dump was saved or received; "" when it has none."""
    dump = dump_file(folder, host)
    found = HISTORY.search(untrusted.read_start(dump.parent, dump.name, HEADER_BYTES))
    return found[1].decode() if found else ""


def ignored_dump(folder: Path, host: Host) -> str:
    """Return the dump that Redis would not load from this folder, though there is no append-only file; "" when there is none."""
    said = _settings(folder, host)
    dump = Path(said["dir"]) / said["dbfilename"]
    return str(dump) if said["appendonly"] == "yes" and _size(dump) and not _appended(said) else ""


def dump_of_another(folder: Path, host: Host) -> str:
    """Return why a dump that was put here after the last stop would be lost, as a sentence; "" when that is not so."""
    said = _settings(folder, host)
    dump = Path(said["dir"]) / said["dbfilename"]
    appended = _appended(said)
    left = host.read(folder / NOTE, lossy=True)
    if said["appendonly"] != "yes" or not appended or left is None or not _size(dump) or left == _mark(dump):
        return ""
    return (
        f"{dump} was put there after redis-server had ended, which loads {appended} and would overwrite it; "
        "docs/systems/redis.md says how to restore a dump; to start without it, move it away"
    )


def note_dump(folder: Path, host: Host) -> None:
    """Remember the dump that a server of ours has left."""
    host.replace(folder / NOTE, _mark(dump_file(folder, host)), 0o600, 0o700)


def load_dump(config: Config, step: Step, host: Host) -> None:
    """Make the append-only file from the dump. Whole or not at all: it gets its name when all is written."""
    dump = Path(step.arg("dump"))
    folder = Path(config.directory) / "server"
    target = _settings(folder, host)["appendfilename"]
    # A container can write redis.conf, so for it the names there count only within its folder.
    root = folder if config.in_container else dump.parent
    if "/" in target or not dump.is_relative_to(root):
        raise ApplyError(f"{folder}/redis.conf names files outside of {root}; correct dir and appendfilename there; the dump is untouched")
    try:
        _copy_beside(root, str(dump.relative_to(root)), target)
    except OSError as error:
        why = (
            "it is missing or behind a symbolic link, so put the file itself there"
            if isinstance(error, FileNotFoundError)
            else error.strerror
        )
        raise ApplyError(f"{dump}: cannot be copied to {dump.parent / target}: {why}; the dump is untouched") from error


def _copy_beside(root: Path, name: str, target: str) -> None:
    """Copy a file within its directory, and follow no link."""
    part = f".{target}.part"
    with untrusted.open_entry(root, name) as original, untrusted.open_parent(root, name) as (directory, _):
        try:
            with suppress(FileNotFoundError):
                os.unlink(part, dir_fd=directory)
            created = os.open(part, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o666, dir_fd=directory)
            with open(created, "wb") as sink, open(original, "rb", closefd=False) as source:
                shutil.copyfileobj(source, sink)
                sink.flush()
                os.fsync(created)
            os.rename(part, target, src_dir_fd=directory, dst_dir_fd=directory)
            os.fsync(directory)
        except OSError:
            with suppress(OSError):
                os.unlink(part, dir_fd=directory)
            raise


def _settings(folder: Path, host: Host) -> Mapping[str, str]:
    """Return what redis.conf says of its files; where there is none yet, what the first one will."""
    text = host.read(folder / "redis.conf", lossy=True)
    said = {**DEFAULTS, "dir": str(folder)}
    if not text:
        return {**said, "appendonly": "yes"}
    for line in text.splitlines():
        key, _, value = line.strip().partition(" ")
        if key.lower() in said:
            said[key.lower()] = value.strip().strip("\"'")
    return said


def _appended(said: Mapping[str, str]) -> str:
    """Return the append-only file, or the folder of one; "" for none. Redis 6.2 leaves an empty one behind when it is killed early."""
    path = Path(said["dir"]) / said["appendfilename"]
    several = Path(said["dir"]) / said["appenddirname"]
    if _size(several / f"{said['appendfilename']}.manifest"):
        return str(several)
    return str(path) if _size(path) else ""


def _size(file: Path) -> int:
    try:
        return file.stat().st_size
    except OSError:
        return 0


def _mark(dump: Path) -> str:
    try:
        found = dump.stat()
    except OSError:
        return "none"
    return f"{found.st_size} {found.st_mtime_ns}"
