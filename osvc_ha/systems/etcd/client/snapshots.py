"""Snapshots of etcd's keys: saving them, and beginning a new cluster from one."""

from __future__ import annotations

import json
import re
import shutil
from datetime import UTC, datetime
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine import scratch
from osvc_ha.machine.accounts import give, own_folder, plain_environment
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.planner.types import Step
from osvc_ha.systems.etcd.config import CA, DATA, IDENTITY, ROOT_CERT, SNAPSHOTS, Config
from osvc_ha.systems.etcd.state import CHANGE, DAILY, Desired

from .members import reclaim
from .process import alone

SECONDS = 120.0
TIME = "%Y%m%dT%H%M%S"
NAME = re.compile(rf"(\d{{8}}T\d{{6}})Z-({DAILY}|{CHANGE}-\w+)\.db\Z")


def ages(config: Config, host: Host) -> dict[str, float]:
    """Map each name to seconds since it was saved, the oldest first."""
    found = filter(None, map(NAME.match, host.names(config.file(SNAPSHOTS))))
    return {match[0]: host.now() - datetime.strptime(f"{match[1]}Z", f"{TIME}%z").timestamp() for match in found}


def own_database(config: Config) -> Path:
    """Return the keys of this node's member. While etcd is stopped, the file is a snapshot without a checksum."""
    return config.file(DATA) / "member" / "snap" / "db"


def _named(config: Config, kind: str, host: Host) -> Path:
    own_folder(config.file(SNAPSHOTS), "")
    return config.file(SNAPSHOTS) / f"{datetime.fromtimestamp(host.now(), UTC):{TIME}}Z-{kind}"


def run(host: Host, *argv: str, text: str = "") -> str:
    """Return what a tool of etcd prints. ApplyError with its reason."""
    done = host.run(argv, SECONDS, text, env=plain_environment(""))
    if done.code:
        lines = done.words.splitlines()
        raise ApplyError(f"{argv[0]}: {next((line for line in lines if line.startswith(('Error', 'panic'))), lines[-1])}")
    return done.out


def name_etcdctl(desired: Desired, url: str = "") -> tuple[str, ...]:
    """Return etcdctl with all rights at that member, by default at this node's. They come from a certificate, so they need no majority."""
    config = desired.config
    files = (config.file(CA), *[config.file(ROOT_CERT)] * 2) if config.logins else config.tls_files or ()
    tls = (f"--{option}={value}" for option, value in zip(("cacert", "cert", "key"), files))
    return config.etcdctl, f"--endpoints={url or desired.url(desired.local)}", *tls


def save(desired: Desired, file: Path, host: Host, url: str = "") -> None:
    """Save a snapshot of a member."""
    run(host, *name_etcdctl(desired, url), "snapshot", "save", str(file))


def _save(desired: Desired, step: Step, host: Host) -> None:
    config = desired.config
    file = _named(config, f"{step.on}.db", host)
    save(desired, file, host, step.arg("at"))
    older = [name for name in ages(config, host) if step.on.partition("-")[0] in name and name != file.name]
    for name in older[::-1][config.snapshots - 1 :]:
        host.remove(file.with_name(name))


def _reclaim(desired: Desired, step: Step, host: Host) -> None:
    _save(desired, step, host)
    reclaim(desired, step, host)


def _set_aside(desired: Desired, step: Step, host: Host) -> None:
    host.move(desired.config.file(DATA), _named(desired.config, DATA, host))


def _tool(config: Config) -> str:
    """From 3.6 on only etcdutl reads snapshots. It comes with etcdctl."""
    return shutil.which(str(Path(config.etcdctl).with_name("etcdutl"))) or config.etcdctl


def describe(config: Config, file: Path, host: Host) -> tuple[int, int]:
    """Return the revision and the bytes of a snapshot. ConfigError when the file is none."""
    if not file.is_file() or not file.stat().st_size:
        raise ConfigError(f"{file}: is missing or empty; this node's snapshots are in {config.file(SNAPSHOTS)}")
    try:
        reported = json.loads(run(host, _tool(config), "snapshot", "status", str(file), "--write-out=json"))
    except ApplyError as error:
        raise ConfigError(f"{file}: cannot be read as a snapshot of etcd ({error}); name another") from error
    return reported["revision"], reported["totalSize"]


def own_revision(config: Config, host: Host) -> int:
    """Return the revision of this node's database. A copy is read, because a member that runs has locked the file."""
    with scratch.folder(host) as folder:
        return describe(config, Path(shutil.copy(own_database(config), folder)), host)[0]


def unpack(config: Config, file: Path, folder: Path, host: Host, *options: str) -> None:
    """Make a data directory from a snapshot."""
    unchecked = f"--skip-hash-check={file == own_database(config)}"
    run(host, _tool(config), "snapshot", "restore", str(file), f"--data-dir={folder}", unchecked, *options)


def restore(desired: Desired, file: Path, host: Host) -> None:
    """Make this node the only member of a new cluster with these keys. Its old data is kept, and moves only when the new data is whole."""
    config = desired.config
    aside = _named(config, DATA, host)
    new = aside.with_name("restoring")
    host.remove_tree(new)
    who = f"--name={config.member(desired.local)}", f"--initial-advertise-peer-urls={desired.peer(desired.local)}", *alone(desired)
    unpack(config, file, new, host, *who)
    for path in (new, *new.rglob("*")) if config.user else ():
        give(str(path), config.user)
    run(host, "sync", "--file-system", str(new))
    if host.names(config.file(DATA)):
        host.move(config.file(DATA), aside)
    host.replace(config.file(IDENTITY), "")
    host.move(new, config.file(DATA))


DO = {"snapshot": _save, "reclaim": _reclaim, "set-aside": _set_aside}
