"""mongodump and mongorestore, with the oplog: a backup is the state of one moment, although clients go on writing."""

from __future__ import annotations

import json
import shutil
import sys
from dataclasses import replace
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.secret_files import read_password
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.systems.mongo.plan.topology import lag, primary
from osvc_ha.systems.mongo.state import Actual, Desired

from .link import Peer
from .peers import member_peer
from .rotation import set_password

SECONDS = 86400.0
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
    peer = member_peer(desired.config, desired.member_at(desired.local), host)
    _run("mongodump", peer, host, f"--archive={file}", "--oplog", "--readPreference=nearest")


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
    config = desired.config
    password = read_password(config.password_file, host) if config.username else ""
    try:
        # Even the role root may not replay every oplog.
        _run(
            "mongorestore", member_peer(config, desired.member_at(node), host), host, f"--archive={file}", "--oplogReplay", "--stopOnError"
        )
    finally:
        if password:
            set_password(replace(desired, local=node), password, host)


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
