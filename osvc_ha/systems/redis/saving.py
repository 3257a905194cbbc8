"""Saves the master's dump of one moment, and makes from it the files that the project's own container loads. A dump has no logins."""

from __future__ import annotations

import shutil
import stat
from collections.abc import Mapping, Sequence
from contextlib import closing
from pathlib import Path

from redis import RedisError

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import scratch, untrusted
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.saving import Facts, Saver, Saving
from osvc_ha.plugins.sentinel.blocking import Session, call
from osvc_ha.plugins.sentinel.connections import Peer

from . import SYSTEM
from .backup import NEEDED
from .client import backups
from .client.dumps import DEFAULTS, dump_file
from .client.folders import give_folder, server_directory
from .client.peers import server_peer
from .client.scratch import count_keys, run_server
from .config import Config, parse
from .plan.roles import named_master
from .state.firstconfig import quoted
from .state.old_server import NAME
from .state.replies import parse_info, parse_pairs

DUMP = "dump.rdb"
SECONDS = 60.0
SAVE_SECONDS = 86400.0
POLL = 0.02
# How long the paused application waits for a save that the server has begun by itself.
PAUSE_SECONDS = 0.3
CHILDREN = ("rdb_bgsave_in_progress", "aof_rewrite_in_progress")
Info = Mapping[str, str]


def choose_source(config: Config, cluster: Cluster, host: Host) -> str:
    """Return the master's node. A replica may lack a write that was acknowledged."""
    actual = SYSTEM.observe(config, cluster, host)
    master = named_master(actual, SYSTEM.desired(config, cluster, Verb.START))
    if master not in actual.masters():
        raise ApplyError(f"{config.path} has no master; `osvc-ha status {config.path}` says why")
    return master


def save_data(config: Config, cluster: Cluster, saver: Saver, host: Host) -> Facts:
    """The fork of BGSAVE is the moment."""
    peer = server_peer(config, SYSTEM.desired(config, cluster, Verb.START).server_at(cluster.local), host)
    settings = parse_pairs(call(peer, SECONDS, "CONFIG", "GET", "*"))
    dump = dump_file(server_directory(config), host)
    host.wait(lambda: not _count_children(_read_info(peer)), SAVE_SECONDS, POLL)
    # The session begins only now, because the server's `timeout` may end one that waits for the pause.
    with saver.moment(), closing(Session(peer, SECONDS)) as session:
        host.wait(lambda: not _count_children(parse_info(session.call("INFO", "persistence"))), PAUSE_SECONDS, POLL)
        before = _mark_file(dump)
        began = _begin_dump(session)
    host.wait(lambda: _has_ended(began, _read_info(peer)), SAVE_SECONDS, POLL)
    try:
        with backups.open_server_file(config, dump) as opened:
            now = _read_info(peer)
            if _name_history(now) != _name_history(began) or choose_source(config, cluster, host) != cluster.local:
                raise ApplyError(f"{config.path} has failed over or restarted while it was saved; repeat the command")
            if _mark_file(opened) == before:
                raise ApplyError(f"{peer}: has not written {dump}; {dump.parent}/redis.log says why")
            if _count_saves(now) - _count_saves(began) > _count_children(now):
                raise ApplyError(f"{peer}: a later save has replaced {dump}; repeat the command")
            (saver.scratch / DUMP).touch(0o600)
            shutil.copyfile(opened, saver.scratch / DUMP)
    except OSError as error:
        raise ApplyError(f"{dump}: cannot be copied to {saver.scratch}: {error.strerror}; make room there") from error
    saver.add(saver.scratch)
    needed = "\n".join(NEEDED.findall(backups.read_configuration(config).decode(errors="replace")))
    # The members have the old server's names. Before Redis 7 there is no appenddirname.
    names: Facts = {key: value for key, value in settings.items() if key in ("dbfilename", "appendfilename", "appenddirname")}
    return {"engine": config.engine, "program": config.redis_server, "directives": needed, **names}


def _begin_dump(session: Session) -> Info:
    """Return the server's state at the fork."""
    started, told = session.ask([("BGSAVE",), ("INFO",)])
    for refusal in (reply for reply in (started, told) if isinstance(reply, RedisError)):
        raise ApplyError(f"{session.peer}: has not begun its dump: {refusal}; repeat the command")
    if (began := parse_info(told))["role"] != "master":
        raise ApplyError(f"{session.peer}: is not the master any more; repeat the command")
    return began


def _read_info(peer: Peer) -> Info:
    return parse_info(call(peer, SECONDS, "INFO"))


def _count_children(info: Info) -> int:
    return sum(int(info[key]) for key in CHILDREN)


def _count_saves(info: Info) -> int:
    """Redis 6.2 counts only its forks."""
    return int(info.get("rdb_saves") or info["total_forks"])


def _has_ended(began: Info, now: Info) -> bool:
    return now["rdb_bgsave_in_progress"] == "0" or _count_saves(now) != _count_saves(began)


def _name_history(info: Info) -> tuple[str, str]:
    return info["run_id"], info["role"]


def _mark_file(file: Path) -> tuple[int, ...]:
    """The server gives each dump a new file."""
    return (facts.st_ino, facts.st_mtime_ns) if file.exists() and (facts := file.stat()) else ()


def release_data(image: str, folder: Path, facts: Facts, parts: Sequence[str], host: Host) -> str:
    """The scratch server loads the very files that the project's container will."""
    config = parse({"path": "root/svc/release", "image": image, "engine": facts["engine"], "redis_server": facts["program"]})
    if untrusted.read_type(folder, DUMP) != stat.S_IFREG:
        raise ConfigError(f"{folder}/{DUMP}: is missing, or is a link; use another backup")
    backups.refuse_unfit(folder / DUMP)
    try:
        directives = _arrange_files(folder, facts, parts)
    except OSError as error:
        raise ApplyError(f"{error.filename or folder}: cannot be written: {error.strerror}; use a new folder with room") from error
    give_folder(folder, config.user)
    with scratch.folder(host) as home:
        own = f"dir {quoted(str(folder.absolute()))}", 'save ""', "sanitize-dump-payload yes"
        with run_server(config, (*facts["directives"].splitlines(), *own, *directives), home, "", host, folder.absolute()):
            return count_keys(home, host)


def _arrange_files(folder: Path, facts: Facts, parts: Sequence[str]) -> list[str]:
    """Give the dump the form that the old server loads, and return the directives for it. Without parts, it gets both forms."""
    dump = facts.get("dbfilename", DUMP)
    appended = facts.get("appendfilename", DEFAULTS["appendfilename"])
    part = parts[0] if parts else facts.get("appenddirname", appended)
    for name in (name for name in (dump, appended, part) if not NAME.match(name)):
        raise ConfigError(f"the server's file {name!r} has an unusual name; use letters, digits, dot, dash and underscore")
    if part == dump or part.endswith(".rdb"):
        (folder / DUMP).rename(folder / part)
        return [f"dbfilename {part}"]
    # An append-only file may begin with a dump. Since Redis 7 it is a folder, in which the server adds the file of the next writes.
    if part == appended or part.endswith(".aof"):
        base = folder / part
        directives = [f"appendfilename {part}"]
    else:
        base = folder / part / f"{appended}.1.base.rdb"
        directives = [f"appendfilename {appended}", f"appenddirname {part}"]
        base.parent.mkdir(0o700)
        base.with_name(f"{appended}.manifest").write_text(f"file {base.name} seq 1 type b\n")
    if parts:
        (folder / DUMP).rename(base)
    else:
        base.touch(0o600, exist_ok=False)
        shutil.copyfile(folder / DUMP, base)
        (folder / DUMP).rename(folder / dump)
    return ["appendonly yes", *directives]


SAVING = Saving(choose_source, save_data, release_data)
