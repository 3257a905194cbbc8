"""Backups that are one file each: their names, how many are kept, and the command that takes one off the node."""

from __future__ import annotations

import os
import re
import stat
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from osvc_ha.cluster.agent_words import spelled
from osvc_ha.cluster.types import Cluster, short_name
from osvc_ha.host import Host
from osvc_ha.machine import durable, untrusted
from osvc_ha.machine.output import note
from osvc_ha.planner.errors import ApplyError, ConfigError, UnsafePlan
from osvc_ha.planner.secrecy import embedded
from osvc_ha.planner.types import System, Verb

from .kinds import SECONDS, Backup, Saved, Storage

TIME = "%Y%m%dT%H%M%S"


def by_look(system: System[Any, Any, Any], choose: Callable[[Any, Any], str]) -> Callable[[Any, Cluster, Host], str]:
    """Return a ``Backup.source``. choose: (actual, desired) -> the node."""

    def source(config: Any, cluster: Cluster, host: Host) -> str:
        wanted = system.desired(config, cluster, Verb.START)
        return choose(system.observe(config, cluster, host), wanted)

    return source


def in_files(
    system: System[Any, Any, Any],
    suffix: str,
    source: Callable[[Any, Cluster, Host], str],
    save: Callable[[Any, Path, Host], None],
    verify: Callable[[Any, Path, Path, Host], str],
) -> Backup:
    """Describe backups that are kept as files.

    source: as in ``Backup``. save: (desired, file, host). verify: (config, file, folder, host).
    """

    def take(config: Any, cluster: Cluster, storage: Storage, host: Host) -> str:
        note(*embedded(storage.command))
        wanted = system.desired(config, cluster, Verb.START)
        name = short_name(config.path)
        to = storage.folder
        durable.make_folders(to, 0o700)
        with host.lock(to / f".{name}.lock", 1.0):
            older = _list_numbered(to, name, suffix, host)
            file = to / f"{name}-{max(older, default=0) + 1:06}-{datetime.now(UTC):{TIME}}Z.{suffix}"
            _write_whole(to / f".{name}.part", file, lambda part: save(wanted, part, host))
            for number in sorted(older, reverse=True)[storage.keep - 1 :]:
                older[number].unlink()
            done = host.run(["sh", "-c", f'{storage.command} "$1"', "sh", str(file)], SECONDS) if storage.command.strip() else None
        if done and done.code:
            raise ApplyError(f"{file} is saved, but --command has failed: {done.words}")
        return str(file)

    def saved(config: Any, storage: Storage, host: Host) -> list[Saved]:
        files = (file for _, file in sorted(_list_numbered(storage.folder, short_name(config.path), suffix, host).items()))
        return [Saved(str(path), datetime.strptime(path.stem[-16:], f"{TIME}%z").timestamp(), path.stat().st_size) for path in files]

    return Backup(source, take, saved, lambda config, name, folder, host: verify(config, Path(name), folder, host))


def take_cold(system: System[Any, Any, Any], config: Any, cluster: Cluster, to: Path, host: Host) -> Path:
    """Pack the keyword `directory` of a stopped instance as a tar file. It is not among the numbered backups, and is never removed."""
    folder = Path(config.directory)
    name = short_name(config.path)
    if system.failover.servers and any(system.failover.servers(system.observe(config, cluster, host))):
        stop = spelled(cluster.agent, "stop_instance", path=config.path)
        raise UnsafePlan(f"{config.path} runs on {cluster.local}, so its files are changing; stop it first: {stop}")
    if not host.names(folder):
        raise ConfigError(f"{folder}: is missing or empty on {cluster.local}; run this on a node that has the data")
    # A server of the node may have its log or its WAL behind a link. A container's link could lead to any file of the node.
    follows_links = getattr(config, "launch", True)
    if not follows_links:
        _refuse_links(folder)
    members = ("--dereference", folder.name) if follows_links else (f"{folder.name}/.",)

    def pack(part: Path) -> None:
        # tar ends with 1 when a file has changed meanwhile.
        done = host.run(["tar", "--create", "--sparse", f"--file={part}", f"--directory={folder.parent}", *members], SECONDS)
        if done.code:
            raise ApplyError(f"{folder}: cannot be packed: {done.words}")

    durable.make_folders(to, 0o700)
    file = to / f"{name}-cold-{datetime.now(UTC):{TIME}}Z.tar"
    with host.lock(to / f".{name}.lock", 1.0):
        _write_whole(to / f".{name}.part", file, pack)
    return file


def _refuse_links(folder: Path) -> None:
    for entry, facts in untrusted.walk_entries(folder):
        if stat.S_ISLNK(facts.st_mode):
            raise UnsafePlan(f"{folder}: {entry!r} is a symbolic link, which a container may have made; put its target in its place")


def _list_numbered(folder: Path, name: str, suffix: str, host: Host) -> dict[int, Path]:
    """Map each backup's number to its file. After a jump of the clock, their times would not say which is the oldest."""
    found = (re.fullmatch(rf"{re.escape(name)}-(\d{{6,}})-\d{{8}}T\d{{6}}Z\.{suffix}", other) for other in host.names(folder))
    return {int(match[1]): folder / match[0] for match in found if match}


def _write_whole(part: Path, file: Path, write: Callable[[Path], None]) -> None:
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
