"""This node's folders: configurations, data and logs, the account that owns them, and what an earlier server left there."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

from osvc_ha.host import Host
from osvc_ha.machine import untrusted
from osvc_ha.machine.accounts import account, give
from osvc_ha.machine.purged_data import set_data_aside
from osvc_ha.machine.secret_files import read_password, trouble
from osvc_ha.machine.tls import utf16_trouble
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.planner.types import Step
from osvc_ha.plugins import containers
from osvc_ha.systems.redis.config import Config
from osvc_ha.systems.redis.state import Disk
from osvc_ha.systems.redis.state.firstconfig import render_sentinel, render_server

from .ages import note_age
from .dumps import dump_of_another, ignored_dump, load_dump, read_history

# What would keep a server from being started on this node, or a new one from being given its secrets: a sentence each.

UNREADABLE = re.compile(r"[\s\"']")
# What osvc_ha, Sentinel and replicas send.
NEEDED = "auth|client|config|exec|info|multi|ping|psync|publish|pubsub|replconf|replicaof|role|sentinel|slaveof|subscribe"
RENAMED = re.compile(rf"^[ \t]*rename-command[ \t]+[\"']?({NEEDED})\b", re.MULTILINE | re.IGNORECASE)
# With less, not even a configuration can be rewritten.
FULL_BYTES = 64 * 1024


def obstacle(config: Config, host: Host) -> str:
    """Return an account, password or TLS file that cannot be used, a full disk, or a renamed command; "" when there is
    nothing of the kind.
    """
    files = [Path(config.directory) / file for file in ("server/redis.conf", "sentinel/sentinel.conf")]
    found = (
        _account(config),
        *(
            f"{file} is a symbolic link, which its container may have made; put the file itself there"
            for file in files
            if config.in_container and os.path.islink(file)
        ),
        *(_password(keyword, file, host) for keyword, file in _passwords(config)),
        *(_find_file_trouble(keyword, file, host) for keyword, file in _tls(config)),
        # A node that has its redis.conf needs this file no more.
        _find_file_trouble("settings", config.settings, host) if config.settings and not files[0].exists() else "",
        _full(config),
        *(_renamed(file, host) for file in files),
    )
    return next(filter(None, found), "")


def exposed_secret(config: Config, host: Host) -> str:
    """Return a password that other accounts than root can read. A server that has it already keeps it."""
    return next(filter(None, (trouble(keyword, file, host) for keyword, file in _passwords(config))), "")


def logs_in(config: Config, sentinel: str, host: Host) -> bool:
    """Has sentinel.conf the servers' user and password of the keywords?"""
    return _has_login(config, sentinel, f"auth-%s {config.group} ", config.username, config.password_file, host)


def logs_in_to_sentinels(config: Config, sentinel: str, host: Host) -> bool:
    """Do the same for the login by which the Sentinels reach each other."""
    return _has_login(config, sentinel, "sentinel-%s ", config.sentinel_username, config.sentinel_password_file, host)


def _has_login(config: Config, sentinel: str, key: str, username: str, file: str, host: Host) -> bool:
    """Return True as well while the file is not Sentinel's yet: once it monitors the group, it writes passwords without quotes."""
    lines = [line[len("sentinel ") :] for line in sentinel.splitlines() if line.startswith("sentinel ")]
    if not file or not any(line.startswith(f"monitor {config.group} ") for line in lines):
        return True

    def reported(what: str) -> str:
        return next((line[len(key % what) :] for line in lines if line.startswith(key % what)), "")

    try:
        return reported("pass") == read_password(file, host) and reported("user") == username
    except HaError:
        return True


def _passwords(config: Config) -> tuple[tuple[str, str], ...]:
    return (("password_file", config.password_file), ("sentinel_password_file", config.sentinel_password_file))


def _tls(config: Config) -> tuple[tuple[str, str], ...]:
    return (("tls_ca", config.tls_ca), ("tls_cert", config.tls_cert), ("tls_key", config.tls_key)) if config.tls else ()


def _account(config: Config) -> str:
    if not (config.user and config.launch):
        return ""
    try:
        found = account(config.user)
    except HaError as error:
        return f"user={config.user}: {error}"
    return "" if os.geteuid() in (0, found.pw_uid) else f"user={config.user}: only root can start a server as another account"


def _full(config: Config) -> str:
    """A server on a full disk cannot even log that."""
    try:
        disk = os.statvfs(config.directory)
    except OSError:
        return ""
    # Some blocks are kept for root. A file system without a size says 0 for all.
    free = (disk.f_bavail if config.user or os.geteuid() else disk.f_bfree) * disk.f_frsize
    return (
        f"the disk of {config.directory} is full ({free // 1024} kB free); make room on it" if disk.f_blocks and free < FULL_BYTES else ""
    )


def _renamed(file: Path, host: Host) -> str:
    found = RENAMED.search(host.read(file, lossy=True) or "")
    if not found:
        return ""
    return f"{file} has rename-command {found[1]}, and the group needs that command; remove the line, and deny it to clients by ACL"


def _password(keyword: str, file: str, host: Host) -> str:
    try:
        secret = read_password(file, host)
    except HaError as error:
        return f"{keyword}={error}"
    if not UNREADABLE.search(secret):
        return ""
    return f"{keyword}={file}: the password contains a space or a quote, and Sentinel could not read its own file again; choose one without"


def _find_file_trouble(keyword: str, file: str, host: Host) -> str:
    try:
        return utf16_trouble(keyword, file) if host.read(Path(file), lossy=True) else f"{keyword}={file}: no such file, or an empty one"
    except HaError as error:
        return f"{keyword}={error}"


# An append-only file that ends in zeros, as after a power cut: its new length had reached the disk, and its last writes had not.
#
# Redis refuses such a file. Without the zeros it loads the file, and drops a last command that is incomplete (aof-load-truncated).

BLOCK = 65536


def torn_file(folder: Path) -> str:
    """Return such a file in the server's folder, or "".

    Redis 7 and later append to an incr file, which has only commands; none ends in a zero.
    """
    for file in folder.glob("*/*.incr.aof"):
        with suppress(OSError), untrusted.open_entry(folder, str(file.relative_to(folder))) as source:
            os.lseek(source, -1, os.SEEK_END)
            if os.read(source, 1) == b"\0":
                return str(file)
    return ""


def trim(config: Config, step: Step, host: Host) -> None:
    """Cut the zeros off. The folder is the account's, so a link is not followed."""
    folder = server_directory(config)
    name = os.path.relpath(step.arg("file"), folder)
    note_age(folder, host)
    try:
        with untrusted.open_entry(folder, name) as entry, open(untrusted.name_descriptor(entry), "r+b") as file:
            file.truncate(_written(file))
            os.fsync(file.fileno())
    except OSError as error:
        raise ApplyError(f"{step.arg('file')}: its zeros cannot be cut off: {error.strerror}; check the disk") from error


def _written(file: BinaryIO) -> int:
    end = file.seek(0, os.SEEK_END)
    while end:
        begin = file.seek(max(0, end - BLOCK))
        kept = len(file.read(end - begin).rstrip(b"\0"))
        if kept:
            return begin + kept
        end = begin
    return 0


def server_directory(config: Config) -> Path:
    """Return where redis-server has its configuration, data, log and pid file."""
    return Path(config.directory) / "server"


def sentinel_directory(config: Config) -> Path:
    """Return the Sentinel's own: it renames its file, which a bind mount or a read-only folder forbids (redis#12544)."""
    return Path(config.directory) / "sentinel"


def list_logs(config: Config) -> tuple[Path, ...]:
    """Return the logs of redis-server and of the Sentinel."""
    return server_directory(config) / "redis.log", sentinel_directory(config) / "sentinel.log"


def disk(config: Config, host: Host) -> Disk:
    """Return what an earlier server left."""
    server = server_directory(config)
    entries = host.names(server)
    sentinel = host.read(sentinel_directory(config) / "sentinel.conf") or ""
    dump = ignored_dump(server, host)
    remembers = "\nsentinel monitor " in sentinel
    hindrance = obstacle(config, host) or dump_of_another(server, host) or (_replaced(dump) if remembers else "")
    return Disk(
        # An empty one, as a crash may leave it, would start a server with Redis' own defaults: another port, all addresses.
        server_config=bool(host.read(server / "redis.conf")),
        sentinel_config=bool(sentinel),
        remembers=remembers,
        sentinels=frozenset(re.findall(r"^sentinel known-sentinel \S+ \S+ \d+ (\w+)", sentinel, re.MULTILINE)),
        dump=dump,
        torn=torn_file(server),
        history=read_history(server, host),
        has_data=_has_data(entries),
        logs_in=logs_in(config, sentinel, host),
        logs_in_to_sentinels=logs_in_to_sentinels(config, sentinel, host),
        obstacle=hindrance,
        exposed_secret="" if hindrance else exposed_secret(config, host),
        image=containers.read_started_image(config, server.name, host),
    )


def _has_data(names: Iterable[str]) -> bool:
    return any(name.endswith((".rdb", ".aof")) or name.startswith("appendonly") for name in names)


def _replaced(dump: str) -> str:
    return dump and (
        f"{dump} would be lost: its append-only file is missing, and this node's Sentinel remembers a group whose data would replace it; "
        "docs/systems/redis.md says how to restore a dump; to start without it, move it away"
    )


def write_server_config(config: Config, step: Step, host: Host) -> None:
    """Write redis.conf, mode 0600: it holds the password.

    So nobody else enters its folder: in a container, CONFIG REWRITE makes it 0644.
    """
    folder = server_directory(config)
    own = [pair for pair in step.args if pair[0] != "host"]
    text = render_server(config, step.arg("host"), str(folder), read_password(config.password_file, host), own, read_given(config, host))
    host.replace(folder / "redis.conf", text, 0o600, 0o700)


def read_given(config: Config, host: Host) -> str:
    """Return the file of the keyword `settings`."""
    return (config.settings and host.read(Path(config.settings))) or ""


def write_sentinel_config(config: Config, step: Step, host: Host) -> None:
    """Write sentinel.conf, mode 0600, only where there is none or an empty one."""
    folder = sentinel_directory(config)
    text = render_sentinel(config, step.arg("host"), str(folder), read_password(config.sentinel_password_file, host))
    host.replace(folder / "sentinel.conf", text, 0o600, 0o700)


def give_folder(folder: Path, user: str) -> None:
    """Make the account the owner of a folder of ours and of all in it: what root wrote there before, it could not write again."""
    give(str(folder), user)
    for where, folders, files in os.walk(folder):
        for name in (*folders, *files):
            give(os.path.join(where, name), user)


def remove_directory(config: Config, step: Step, host: Host) -> None:
    """Set the data aside, and remove the rest of this node's servers; whatever else is in ``directory`` is not ours."""
    server = server_directory(config)
    for folder in (server, sentinel_directory(config)):
        containers.forget_container(config, folder.name, host)
    host.remove_tree(sentinel_directory(config))
    if _has_data(host.names(server)):
        # It has the password.
        host.remove(server / "redis.conf")
        set_data_aside(server, host)
    host.remove_tree(server)
    host.remove_directory(Path(config.directory))


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {
    "write-server-config": write_server_config,
    "write-sentinel-config": write_sentinel_config,
    "load-dump": load_dump,
    "trim-aof": trim,
    "remove-directory": remove_directory,
}
