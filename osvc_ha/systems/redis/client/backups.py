"""A copy of the data as an RDB file, and a new beginning from one."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine import durable, untrusted
from osvc_ha.machine.whole_files import LARGEST
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.plugins.sentinel.blocking import call
from osvc_ha.systems.redis.config import Config
from osvc_ha.systems.redis.plan.roles import named_master
from osvc_ha.systems.redis.state import Actual, Desired
from osvc_ha.systems.redis.state.replies import parse_info

from .dumps import dump_file
from .folders import sentinel_directory, server_directory
from .peers import server_peer

SECONDS = 86400.0
ASK_SECONDS = 60.0
POLL = 0.1
# An RDB file ends with this byte, and eight of a checksum.
END = b"\xff"


def source(actual: Actual, desired: Desired) -> str:
    """Return the last replica that is in sync, else the master. A replica that still copies has old data, or none.

    Where only a minority answers, no master can come, so it is the survivor with the highest offset.
    """
    master = named_master(actual, desired)
    if master not in actual.masters():
        answering = [server for server in actual.servers.values() if server.answers]
        holders = [server for server in answering if server.keys and 2 * len(answering) <= len(desired.scope)]
        return max(holders, key=lambda server: server.offset).node if holders else ""
    servers = (actual.servers[node] for node in reversed(desired.members))
    return next((server.node for server in servers if server.answers and server.master == master and server.link_up), master)


def save(desired: Desired, file: Path, host: Host) -> None:
    """Have this node's server write its dump, and copy that."""
    peer = server_peer(desired.config, desired.server_at(desired.local), host)
    folder = server_directory(desired.config)
    dump = dump_file(folder, host)

    def said() -> Mapping[str, str]:
        return parse_info(str(call(peer, ASK_SECONDS, "INFO", "persistence")))

    def written() -> int:
        return dump.stat().st_mtime_ns if dump.exists() else 0

    host.wait(lambda: "1" not in map(said().get, ("rdb_bgsave_in_progress", "aof_rewrite_in_progress")), SECONDS, POLL)
    before = written()
    call(peer, ASK_SECONDS, "BGSAVE")
    host.wait(lambda: said().get("rdb_bgsave_in_progress") == "0", SECONDS, POLL)
    if written() == before:
        raise ApplyError(f"{peer}: has not written {dump}; {folder}/redis.log says why")
    with open_server_file(desired.config, dump) as opened:
        shutil.copyfile(opened, file)


@contextmanager
def open_server_file(config: Config, file: Path) -> Iterator[Path]:
    """Yield a path that reads a file of the server. A container chooses that file's name, and may put a link in its place."""
    if not config.in_container:
        yield file
        return
    folder = server_directory(config)
    name = os.path.relpath(file, folder if file.is_relative_to(folder) else folder.resolve())
    with ExitStack() as stack:
        try:
            descriptor = stack.enter_context(untrusted.open_entry(folder, name))
        except FileNotFoundError:
            raise ApplyError(f"{str(file)!r} is no regular file within {folder}; put it there, without a symbolic link") from None
        yield Path(untrusted.name_descriptor(descriptor))


def read_configuration(config: Config) -> bytes:
    """Return the server's redis.conf; nothing if it has none."""
    file = server_directory(config) / "redis.conf"
    if not file.exists():
        return b""
    with open_server_file(config, file) as opened, open(opened, "rb") as source:
        return source.read(LARGEST)


def refuse_unfit(file: Path) -> None:
    """Raise ConfigError for what is no whole RDB file. Redis compares the checksum when it loads it."""
    with open(file, "rb") as dump:
        head = dump.read(6)
        dump.seek(max(0, file.stat().st_size - 9))
        if not head.startswith((b"REDIS", b"VALKEY")) or dump.read(1) != END:
            raise ConfigError(f"{file}: is no RDB file, or is cut off; name another, and unpack it if it is compressed")


def restore(config: Config, file: Path | None, aside: Path, host: Host) -> None:
    """Move this node's data and its Sentinel's memory aside. The new folder is made first, so that a full disk changes nothing."""
    server = server_directory(config)
    new = Path(config.directory, ".restoring")
    host.remove_tree(new)
    new.mkdir(0o700, parents=True)
    try:
        if configuration := read_configuration(config):
            (new / "redis.conf").touch(0o600)
            (new / "redis.conf").write_bytes(configuration)
        if file:
            shutil.copyfile(file, new / dump_file(server, host).name)
        for path in new.iterdir():
            with open(path, "rb") as copied:
                os.fsync(copied.fileno())
        durable.sync_folder(new)
        for folder in filter(Path.exists, (server, sentinel_directory(config))):
            aside.mkdir(0o700, exist_ok=True)
            host.move(folder, aside / folder.name)
        host.move(new, server)
    finally:
        host.remove_tree(new)
