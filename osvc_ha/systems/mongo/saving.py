"""Saves a member's files as they are at one moment, and makes from them the data of a single server.

The first layer is the data directory while it changes. From the moment on the member is locked, but only until the files that have changed
since are copied to the node's own disk. They are the second layer, with the list of all files that count.
"""

from __future__ import annotations

import json
import os
import shutil
import stat
from collections.abc import Mapping, Sequence
from contextlib import suppress
from fnmatch import fnmatch
from pathlib import Path
from typing import Any

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import untrusted
from osvc_ha.machine.accounts import give
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.saving import Facts, Saver, Saving

from . import SYSTEM
from .adoption import OLD_SET, REPLAY
from .backup import read_all
from .client.link import Aside, Peer, Session, Trouble, session
from .client.peers import member_peer
from .client.reading import mapping
from .client.scratch import open_data
from .client.write_lock import prepare_lock
from .config import Config, parse
from .plan.topology import caught_up, configuration, place_of, primary, well, where
from .state import Actual, Desired, old_server

LIST = "osvc_ha.files"
# Of no use in a copy: our markers, the server's metrics, and what it has prepared or sorts in.
LEFT_OUT = ("osvc_ha.*", "diagnostic.data", "_tmp", "journal/WiredTigerPreplog.*", "journal/WiredTigerTmplog.*")
SECONDS = 86400.0
ASK_SECONDS = 60.0
POLL = 0.002
# After these the save fails: the application's pause; the lock of a member that no write waits for; that of any other.
PAUSE_SECONDS = 3.0
SPARE_LOCK_SECONDS = 1800.0
LOCK_SECONDS = 5.0
# For so long, a file may be written again without getting a new time.
TICK_SECONDS = 1.0
# As replSetGetStatus numbers the states.
PRIMARY = 1
Listing = Mapping[str, os.stat_result]


def choose_source(config: Config, cluster: Cluster, host: Host) -> str:
    """Return a secondary that can be spared, else the primary."""
    actual = SYSTEM.observe(config, cluster, host)
    wanted = SYSTEM.desired(config, cluster, Verb.START)
    return (_list_spare(actual, wanted, host) or [_find_primary(actual, wanted)])[-1]


def _find_primary(actual: Actual, wanted: Desired) -> str:
    if (head := primary(actual, wanted)) not in wanted.scope:
        raise ApplyError(f"{wanted.config.path} has no primary on its nodes; `osvc-ha status {wanted.config.path}` says why")
    return head


def _list_spare(actual: Actual, wanted: Desired, host: Host) -> list[str]:
    """Return the secondaries that are in sync, from which no member copies, and without which a majority acknowledges writes."""
    config = wanted.config
    head = _find_primary(actual, wanted)
    members = configuration(actual, wanted)
    with session(member_peer(config, wanted.member_at(head), host), ASK_SECONDS) as talk:
        status = talk.ask("replSetGetStatus")
    sources = {place_of(name, actual, wanted) for member in status["members"] if (name := member.get("syncSourceHost"))}
    voters = {where(member, actual, wanted) for member in (members.voters if members else ()) if well(member, actual, wanted)}
    close = {place for place in {*voters, *wanted.members} if caught_up(place, config.max_lag, actual, wanted)}
    return [
        node
        for node in wanted.members
        if node in close - sources and actual.views[node].answers and len({head, *voters & close} - {node}) >= status["writeMajorityCount"]
    ]


def save_data(config: Config, cluster: Cluster, saver: Saver, host: Host) -> Facts:
    """In the moment, this node's member gets the primary's last write, and is locked."""
    wanted = SYSTEM.desired(config, cluster, Verb.START)
    data = Path(config.data)
    peer = member_peer(config, wanted.member_at(cluster.local), host)
    with session(peer, SECONDS) as own:
        settings = old_server.write_settings(mapping(own.ask("getCmdLineOpts")["parsed"]))
        own.ask("fsync")
        first = {name: facts for name, facts in _list_files(data).items() if not name.startswith("journal/")}
        host.sleep(TICK_SECONDS)
        saver.add(data, (*LEFT_OUT, "journal"))
        actual = SYSTEM.observe(config, cluster, host)
        longest = SPARE_LOCK_SECONDS if cluster.local in _list_spare(actual, wanted, host) else LOCK_SECONDS
        with session(member_peer(config, wanted.member_at(_find_primary(actual, wanted)), host), SECONDS) as head:
            with prepare_lock(peer) as lock:
                term = _await_last_write(head, own, ASK_SECONDS, host)
                # The lock writes a checkpoint, which is short after this one.
                own.ask("fsync")
                with saver.moment():
                    give_up = host.monotonic() + PAUSE_SECONDS
                    _await_last_write(head, own, PAUSE_SECONDS, host)
                    lock.take(give_up - host.monotonic(), longest)
                _copy_changed(data, first, saver.scratch)
            _confirm_primary(config, head.peer, term)
    saver.add(saver.scratch)
    # Without OLD_SET, only its name tells that the old server was a replica set.
    renamed = config.replica_set != config.path.rpartition("/")[2]
    logins = {"user": config.username, "auth_source": config.auth_source, "set": config.replica_set if renamed else ""}
    return {"engine": config.engine, "program": config.mongod, "storage": json.dumps(settings.get("storage", {})), **logins}


def _read_optime(status: Mapping[str, Any], kind: str) -> tuple[int, Any]:
    return status["optimes"][kind]["t"], status["optimes"][kind]["ts"]


def _await_last_write(head: Session, own: Session, seconds: float, host: Host) -> int:
    """Wait until our member has applied and journaled all that the primary has now. Return the primary's term."""

    def wait_for_it() -> int:
        if (status := head.ask("replSetGetStatus"))["myState"] != PRIMARY:
            raise ApplyError(f"{head.peer}: is not the primary any more; repeat the command")
        last = _read_optime(status, "appliedOpTime")

        def has_it() -> bool:
            ours = own.ask("replSetGetStatus")
            return all(_read_optime(ours, kind) >= last for kind in ("appliedOpTime", "durableOpTime"))

        if not host.wait(has_it, seconds, POLL):
            raise late
        return int(status["term"])

    late = ApplyError(f"{own.peer}: has not got the last write of {head.peer} within {seconds:g} s; repeat the command when both are well")
    # The sessions would wait for a silent member far longer.
    aside = Aside()
    try:
        return aside.do(wait_for_it, seconds)
    except TimeoutError:
        raise late from None
    finally:
        aside.end()


def _confirm_primary(config: Config, head: Peer, term: int) -> None:
    """A primary that is cut off does not know of its successor's writes. It cannot get a majority for a write of its own."""
    trouble = "there was an election"
    try:
        with session(head, ASK_SECONDS) as talk:
            noted = talk.ask("appendOplogNote", data={"msg": "osvc_ha has saved the files"}, writeConcern={"w": "majority"})
            if "writeConcernError" not in noted and talk.ask("replSetGetStatus")["term"] == term:
                return
    except Trouble as error:
        trouble = error.words
    raise ApplyError(f"{config.path} has failed over while it was saved ({trouble}); repeat the command")


def _list_files(data: Path) -> Listing:
    found = {}
    for name, facts in untrusted.walk_entries(data):
        if stat.S_ISDIR(facts.st_mode) or any(fnmatch(name, left) or fnmatch(name, f"{left}/*") for left in LEFT_OUT):
            continue
        if stat.S_ISLNK(facts.st_mode):
            raise ApplyError(f"{data}: {name!r} is a symbolic link, which its container may have made; put the file itself there")
        if stat.S_ISREG(facts.st_mode):
            found[name] = facts
    return found


def _copy_changed(data: Path, first: Listing, to: Path) -> None:
    """first: the files as they were before the first layer."""
    sizes: dict[str, int] = {}
    try:
        for name, facts in _list_files(data).items():
            if name in first and (first[name].st_ino, first[name].st_ctime_ns) == (facts.st_ino, facts.st_ctime_ns):
                sizes[name] = facts.st_size
                continue
            # Under the lock, mongod removes only files that its checkpoint does not need.
            with suppress(FileNotFoundError), untrusted.open_entry(data, name) as file:
                (to / name).parent.mkdir(0o700, parents=True, exist_ok=True)
                (to / name).touch(0o600)
                sizes[name] = shutil.copyfile(untrusted.name_descriptor(file), to / name).stat().st_size
        (to / LIST).write_text(json.dumps(sizes))
    except OSError as error:
        raise ApplyError(f"{data}: its changed files cannot be copied to {to}: {error.strerror}; make room there") from error


def release_data(image: str, folder: Path, facts: Facts, parts: Sequence[str], host: Host) -> str:
    """Replay the oplog, and remove what the replica set and osvc_ha have added."""
    config = parse({"path": "root/svc/release", "image": image, "engine": facts["engine"], "mongod": facts["program"]})
    folder = folder.absolute()
    _keep_listed(folder, config.user)
    with open_data(config, folder, facts["storage"], host, *REPLAY):
        pass
    with open_data(config, folder, facts["storage"], host) as talk:
        if facts["user"] and talk.ask("usersInfo", facts["user"], facts["auth_source"])["users"]:
            talk.ask("dropUser", facts["user"], facts["auth_source"])
        is_set = _restore_old_set(talk)
        held = read_all(talk.peer)
        talk.ask("fsync")
    if facts["set"] and not is_set:
        return f"{held}; with --replSet {facts['set']}, run rs.initiate() once"
    return held


def _keep_listed(folder: Path, user: str) -> None:
    """Leave the files of the moment, for that account. The list goes too, because a server's start makes it wrong."""
    try:
        with untrusted.open_entry(folder, LIST) as file, open(file, "rb", closefd=False) as text:
            sizes = json.load(text)
    except FileNotFoundError, ValueError:
        raise ConfigError(f"{folder}/{LIST}: is missing or damaged; put all layers of the backup into a new folder") from None
    entries = dict(untrusted.walk_entries(folder))
    found = {name: facts.st_size for name, facts in entries.items() if stat.S_ISREG(facts.st_mode)}
    for name in (name for name, size in sizes.items() if found.get(name) != size):
        raise ConfigError(f"{folder}: {name!r} is missing, or has not {sizes[name]} bytes; use another backup")
    needed = {*sizes, *(str(parent) for name in sizes for parent in Path(name).parents)}
    give(str(folder), user)
    # No container has this folder yet. What is in a directory comes before it.
    for name in sorted(entries, reverse=True):
        if name in needed:
            give(str(folder / name), user)
        else:
            (os.rmdir if stat.S_ISDIR(entries[name].st_mode) else os.unlink)(folder / name)


def _restore_old_set(talk: Session) -> bool:
    """Give the data the replica set of the old server, or none. A member without an oplog would wait for another to copy from."""
    if not (old := talk.ask("find", OLD_SET)["cursor"]["firstBatch"]):
        talk.ask("dropDatabase", 1, "local")
        return False
    talk.write("delete", "system.replset", "local", deletes=[{"q": {}, "limit": 0}])
    talk.write("insert", "system.replset", "local", documents=old)
    talk.ask("drop", OLD_SET)
    return True


SAVING = Saving(choose_source, save_data, release_data)
