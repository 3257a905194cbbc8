"""Backups that are one file each: how a system offers them, and the packed files of a stopped instance."""

from __future__ import annotations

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
from .repository import provide_file
from .series import TIME, Series, write_whole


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
        series = Series(storage, config.path, suffix, host)
        return series.take_backup(lambda part: save(wanted, part, host))

    def saved(config: Any, storage: Storage, host: Host) -> list[Saved]:
        return Series(storage, config.path, suffix, host).list_backups()

    def verify_named(config: Any, name: str, folder: Path, host: Host) -> str:
        with provide_file(Path(name), host) as file:
            return verify(config, file, folder, host)

    return Backup(source, take, saved, verify_named)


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
        write_whole(to / f".{name}.part", file, pack)
    return file


def _refuse_links(folder: Path) -> None:
    for entry, facts in untrusted.walk_entries(folder):
        if stat.S_ISLNK(facts.st_mode):
            raise UnsafePlan(f"{folder}: {entry!r} is a symbolic link, which a container may have made; put its target in its place")
