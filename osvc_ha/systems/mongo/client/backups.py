"""mongodump and mongorestore, with the oplog: a backup is the state of one moment, although clients go on writing."""

from __future__ import annotations

import json
import re
import shutil
import sys
from dataclasses import replace
from pathlib import Path
from urllib.parse import quote

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.sources.images import translate_reference
from osvc_ha.cluster.own_images import CONFINED
from osvc_ha.host import Host
from osvc_ha.machine.secret_files import read_password
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.systems.mongo.config import Config
from osvc_ha.systems.mongo.plan.problems import can_elect_primary
from osvc_ha.systems.mongo.plan.topology import lag, primary
from osvc_ha.systems.mongo.state import Actual, Desired

from .archive import END, MAGIC, Archive
from .link import Peer, Trouble, session
from .peers import member_peer
from .rotation import set_password

SECONDS = 86400.0
# mongodump gives up when a collection is renamed, or is dropped or overwritten while it is read. Some changes make an archive useless.
DISTURBED = re.compile(r"cannot replay|renames occur|system\.version is modified|QueryPlanKilled|NamespaceNotFound|CappedPositionLost")
TRIES = 3
INSTALL = "install MongoDB's package mongodb-database-tools on this node"
# The exit code of an engine for a command that the image lacks.
NO_PROGRAM = 127
# An idle primary writes an empty entry every 10 s.
IDLE_SECONDS = 25.0


def source(actual: Actual, desired: Desired) -> str:
    """Return the last secondary that is close to the primary, else the primary. Without a majority, the survivor with the newest data."""
    head = primary(actual, desired)
    if not head and not can_elect_primary(actual, desired):
        survivors = [node for node in desired.scope if actual.views[node].state == "SECONDARY"]
        return max(survivors, key=lambda node: actual.views[node].optime, default="")
    lags = ((node, lag(node, actual, desired)) for node in reversed(desired.members) if head and actual.views[node].state == "SECONDARY")
    close = (node for node, behind in lags if behind is not None and behind <= desired.config.max_lag)
    return next(close, head if head in desired.scope else "")


def save(desired: Desired, file: Path, host: Host) -> None:
    """Save a dump from this node's member."""
    peer = member_peer(desired.config, desired.member_at(desired.local), host)
    for left in reversed(range(TRIES)):
        try:
            _run(desired.config, "mongodump", peer, file, host, "--oplog", "--readPreference=nearest")
            return Archive(file).check()
        except ApplyError as error:
            if not DISTURBED.search(str(error)):
                raise
            if not left:
                raise ApplyError(f"{error}; that happened {TRIES} times, so take the backup when the application is quieter") from error
        host.wait(lambda: not _ends_with_command(peer), IDLE_SECONDS, 0.5)


def _ends_with_command(peer: Peer) -> bool:
    """A dump's oplog begins with the last entry before it, so the command that has spoilt one dump would spoil the next."""
    try:
        with session(peer) as talk:
            last = talk.ask("find", "oplog.rs", "local", limit=1, sort={"$natural": -1}, projection={"op": 1})
    except Trouble:
        return False
    return any(entry["op"] == "c" for entry in last["cursor"]["firstBatch"])


def refuse_unfit(file: Path) -> None:
    """Raise ConfigError for what is no whole archive."""
    with open(file, "rb") as archive:
        head = archive.read(len(MAGIC))
        archive.seek(max(0, file.stat().st_size - len(END)))
        if (head, archive.read()) != (MAGIC, END):
            raise ConfigError(
                f"{file}: is no archive of `mongodump --oplog`, or is cut off; name another, and unpack it if it is compressed"
            )


def restore(desired: Desired, node: str, file: Path, host: Host) -> None:
    """Restore a dump into the primary on that node. The backup has the users too, ours with its old password, so that is set again."""
    config = desired.config
    password = read_password(config.password_file, host) if config.username else ""
    try:
        # Even the role root may not replay every oplog.
        load(config, member_peer(config, desired.member_at(node), host), file, host)
    finally:
        if password:
            set_password(replace(desired, local=node), password, host)


def load(config: Config, peer: Peer, file: Path, host: Host) -> None:
    """Load an archive into a server without databases, and put its validators back in force."""
    archive = Archive(file)
    with archive.piped(host) as pipe:
        # Not --stopOnError: a document that was deleted and inserted again during the dump is in it twice, and the oplog settles that.
        # Any other error stops mongorestore by itself.
        _run(config, "mongorestore", peer, pipe, host, "--oplogReplay", "--bypassDocumentValidation")
    try:
        with session(peer, SECONDS) as talk:
            for (database, collection), level in archive.levels.items():
                talk.ask("collMod", collection, database, validationLevel=level)
    except Trouble as trouble:
        raise ApplyError(f"the validators are not in force again: {trouble}; drop the databases, and repeat the restore") from trouble


def _find_tool(config: Config, name: str, peer: Peer, archive: Path, host: Host) -> list[str]:
    """Return the words that run the node's own tool, or else the image's. That is root without capabilities, as its files are root's."""
    if program := shutil.which(name) or shutil.which(name, path=Path(sys.executable).parent):
        return [program]
    if not config.image:
        raise ConfigError(f"{name}: not found; {INSTALL}")
    if not archive.exists():
        archive.touch(0o600)
    read = {*filter(None, peer.tls or ()), *([peer.host] if peer.host.startswith("/") else ())}
    mounts = f"--volume={archive}:{archive}", *(f"--volume={file}:{file}:ro" for file in sorted(read))
    image = translate_reference(config.engine, config.image, host)
    options = ["-i", "--network=host", "--user=0:0", *CONFINED, *mounts]
    return [*open_engine(config.engine, host).spell_run(image, options), name]


def _run(config: Config, name: str, peer: Peer, archive: Path, host: Host, *more: str) -> None:
    at = f"--uri=mongodb://{quote(peer.host, safe='')}/" if peer.host.startswith("/") else f"--host={peer}"
    argv = [*_find_tool(config, name, peer, archive.absolute(), host), at, f"--archive={archive.absolute()}", *more]
    if peer.username:
        argv += [f"--username={peer.username}", f"--authenticationDatabase={peer.auth_source}", "--config=/dev/stdin"]
    if peer.tls:
        argv += ["--ssl", *(f"--{option}={file}" for option, file in zip(("sslCAFile", "sslPEMKeyFile"), peer.tls) if file)]
    done = host.run(argv, SECONDS, json.dumps({"password": peer.password}))
    if config.image and done.code == NO_PROGRAM:
        raise ConfigError(f"{name}: neither this node nor the image has it; {INSTALL}")
    if done.code:
        raise ApplyError(f"{name}: {done.words.rpartition('Failed: ')[2]}")
