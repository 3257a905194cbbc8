"""This node's folders: configurations, data and logs, the account that owns them, and what an earlier server left there."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Mapping
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.accounts import give
from osvc_ha.machine.secret_files import read_password
from osvc_ha.planner.types import Step
from osvc_ha.systems.redis.config import Config
from osvc_ha.systems.redis.state import Disk
from osvc_ha.systems.redis.state.firstconfig import render_sentinel, render_server

from .dumps import dump_of_another, ignored_dump, load_dump
from .obstacles import careless, logs_in, logs_in_to_sentinels, obstacle
from .torn import torn_file, trim


def server_directory(config: Config) -> Path:
    """Where redis-server has its configuration, data, log and pid file."""
    return Path(config.directory) / "server"


def sentinel_directory(config: Config) -> Path:
    """The Sentinel's own: it renames its file, which a bind mount or a read-only folder forbids (redis#12544)."""
    return Path(config.directory) / "sentinel"


def disk(config: Config, host: Host) -> Disk:
    """What an earlier server left."""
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
        has_data=any(name.endswith((".rdb", ".aof")) or name.startswith("appendonly") for name in entries),
        logs_in=logs_in(config, sentinel, host),
        logs_in_to_sentinels=logs_in_to_sentinels(config, sentinel, host),
        obstacle=hindrance,
        careless="" if hindrance else careless(config, host),
    )


def _replaced(dump: str) -> str:
    return dump and (
        f"{dump} would be lost: its append-only file is missing, and this node's Sentinel remembers a group whose data would replace it; "
        "docs/systems/redis.md says how to restore a dump; to start without it, move it away"
    )


def write_server_config(config: Config, step: Step, host: Host) -> None:
    """redis.conf, mode 0600: it holds the password. So nobody else enters its folder: in a container, CONFIG REWRITE makes it 0644."""
    folder = server_directory(config)
    own = [pair for pair in step.args if pair[0] != "host"]
    text = render_server(config, step.arg("host"), str(folder), read_password(config.password_file, host), own)
    host.replace(folder / "redis.conf", text, 0o600, 0o700)


def write_sentinel_config(config: Config, step: Step, host: Host) -> None:
    """sentinel.conf, mode 0600, only where there is none or an empty one."""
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
    """Configurations, data and logs of this node's servers; whatever else is in ``directory`` is not ours."""
    for folder in (server_directory(config), sentinel_directory(config)):
        host.remove_tree(folder)
    host.remove_directory(Path(config.directory))


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {
    "write-server-config": write_server_config,
    "write-sentinel-config": write_sentinel_config,
    "load-dump": load_dump,
    "trim-aof": trim,
    "remove-directory": remove_directory,
}
