"""mongodump and mongorestore, with the oplog: a backup is the state of one moment, although clients go on writing."""

from __future__ import annotations

import json
import shutil
import sys
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.systems.mongo.plan.topology import lag, primary
from osvc_ha.systems.mongo.state import Actual, Desired

from .link import Peer, session
from .peers import keyfile_peer, peer_at

SECONDS, USER_SECONDS = 86400.0, 60.0
# An archive's first bytes, and the last of each of its parts.
MAGIC, END = bytes.fromhex("6de29981"), b"\xff" * 4


def source(actual: Actual, desired: Desired) -> str:
    """The last secondary that is close to the primary, else the primary."""
    head = primary(actual, desired)
    lags = ((node, lag(node, actual, desired)) for node in reversed(desired.members) if head and actual.views[node].state == "SECONDARY")
    close = (node for node, behind in lags if behind is not None and behind <= desired.config.max_lag)
    return next(close, head if head in desired.scope else "")


def save(desired: Desired, file: Path, host: Host) -> None:
    """From this node's member."""
    _run("mongodump", _member(desired, desired.local, host), host, f"--archive={file}", "--oplog", "--readPreference=nearest")


def refuse_unfit(file: Path) -> None:
    """ConfigError for what is no whole archive."""
    with open(file, "rb") as archive:
        head = archive.read(len(MAGIC))
        archive.seek(max(0, file.stat().st_size - len(END)))
        if (head, archive.read()) != (MAGIC, END):
            raise ConfigError(
                f"{file}: is no archive of `mongodump --oplog`, or is cut off; name another, and unpack it if it is compressed"
            )


def restore(desired: Desired, node: str, file: Path, host: Host) -> None:
    """Into the primary on that node. The backup has the users too, ours with its old password, so that is set again."""
    own, member = peer_at(desired.config, desired.member_at(node), host), _member(desired, node, host)
    try:
        _run("mongorestore", member, host, f"--archive={file}", "--oplogReplay", "--stopOnError")
    finally:
        if own != member:
            with session(member, USER_SECONDS) as talk:
                talk.ask("updateUser", own.username, own.auth_source, pwd=own.password, writeConcern={"w": "majority"})


def _member(desired: Desired, node: str, host: Host) -> Peer:
    """With the keyfile's rights: even the role root may not replay every oplog."""
    peer = peer_at(desired.config, desired.member_at(node), host)
    return keyfile_peer(desired.config, peer, host) or peer


def _run(name: str, peer: Peer, host: Host, *more: str) -> None:
    program = shutil.which(name) or shutil.which(name, path=Path(sys.executable).parent)
    if not program:
        raise ConfigError(f"{name}: not found; install MongoDB's package mongodb-database-tools on this node")
    argv = [program, f"--host={peer}", *more]
    if peer.username:
        argv += [f"--username={peer.username}", f"--authenticationDatabase={peer.auth_source}", "--config=/dev/stdin"]
    if peer.tls:
        argv += ["--ssl", *(f"--{option}={file}" for option, file in zip(("sslCAFile", "sslPEMKeyFile"), peer.tls) if file)]
    done = host.run(argv, SECONDS, json.dumps({"password": peer.password}))
    if done.code:
        raise ApplyError(f"{name}: {done.words.rpartition('Failed: ')[2]}")
