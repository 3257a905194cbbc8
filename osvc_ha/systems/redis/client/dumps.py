"""A dump.rdb that a person has put into the server's folder: Redis ignores it while the append-only file is on.

So an append-only file is made from it. Since 4.0 such a file may begin with an RDB, so a copy of the dump under that name is one. The dump
itself stays where it was.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Mapping
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine import durable
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.systems.redis.config import Config

DEFAULTS = {"appendonly": "no", "dbfilename": "dump.rdb", "appendfilename": "appendonly.aof", "appenddirname": "appendonlydir"}
# What the last stop left; it is removed when the server is started, which then writes dumps of its own.
NOTE = "dump.left"


def dump_file(folder: Path, host: Host) -> Path:
    """Return where the server of this folder saves its dump."""
    said = _settings(folder, host)
    return Path(said["dir"]) / said["dbfilename"]


def ignored_dump(folder: Path, host: Host) -> str:
    """Return the dump that Redis would not load from this folder, though there is no append-only file; "" when there is none."""
    said = _settings(folder, host)
    dump = Path(said["dir"]) / said["dbfilename"]
    return str(dump) if said["appendonly"] == "yes" and _size(dump) and not _appended(said) else ""


def dump_of_another(folder: Path, host: Host) -> str:
    """Return why a dump that was put here after the last stop would be lost, as a sentence; "" when that is not so."""
    said = _settings(folder, host)
    dump, appended = Path(said["dir"]) / said["dbfilename"], _appended(said)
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
    target = dump.parent / _settings(folder, host)["appendfilename"]
    part = target.with_name(f".{target.name}.part")
    try:
        shutil.copyfile(dump, part)
        with open(part, "rb+") as copied:
            os.fsync(copied.fileno())
        durable.rename(part, target)
    except OSError as error:
        host.remove(part)
        raise ApplyError(f"{dump}: cannot be copied to {target}: {error.strerror}; the dump is untouched") from error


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
    path, several = Path(said["dir"]) / said["appendfilename"], Path(said["dir"]) / said["appenddirname"]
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
