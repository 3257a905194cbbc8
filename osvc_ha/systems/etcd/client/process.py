"""etcd's process and its folder."""

from __future__ import annotations

import json
import os
import signal

from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.machine.accounts import own_folder
from osvc_ha.machine.daemon import POLL, Start, after, end_process
from osvc_ha.machine.etcd_api import server_environment
from osvc_ha.machine.logs import Logs, shorten
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.systems.etcd.config import CA, CLIENT, DATA, IDENTITY, LOG, MEMBER, ROOT_CERT, ROOT_PASSWORD, SNAPSHOTS, Config
from osvc_ha.systems.etcd.state import Desired, options

from .certificates import are_ours
from .members import listens

# A leader tries for 7 s to hand over.
END_SECONDS = 10.0


def find(config: Config, host: Host) -> int:
    """Return the pid of the etcd with our data; 0 when it does not run."""
    return next((other.pid for other in processes.search(lambda process: process.has(str(config.file(DATA)), "--data-dir"), host)), 0)


def has_data(config: Config, host: Host) -> bool:
    """Tell whether there is data, as etcd decides it: by its write-ahead log."""
    return bool(host.names(config.file(DATA) / "member" / "wal"))


def alone(desired: Desired) -> tuple[str, ...]:
    """Return the options for a new cluster of this node. The token gives it an id that no earlier cluster had."""
    own = f"{desired.config.member(desired.local)}={desired.peer(desired.local)}"
    return f"--initial-cluster={own}", f"--initial-cluster-token={os.urandom(8).hex()}"


def matters(line: str) -> str | None:
    """Return what to quote of a line of the log."""
    try:
        reported = json.loads(line)
        return f"{reported['msg']}: {reported.get('error', '')}" if reported["level"] in ("fatal", "panic") else None
    except ValueError, LookupError, TypeError:
        return line if line.startswith("panic: ") else ""


def _launch(desired: Desired, step: Step, host: Host) -> None:
    config = desired.config
    own_folder(config.file(DATA), config.user)
    if not has_data(config, host):
        host.replace(config.file(IDENTITY), "")
    first = alone(desired) if step.do == "begin" else ("--initial-cluster-state=existing", f"--initial-cluster={step.arg('members')}")
    start = Start(config.etcd, host, Logs(host, config.file(LOG), matters=matters, port=config.port))
    start.launch((config.etcd, *options(desired), *first), config.file(LOG), server_environment(config.user), config.user)
    if not start.wait(lambda: listens(desired), after(config.ready_timeout, host), POLL):
        raise ApplyError(f"etcd has not answered within {config.ready_timeout:g} s: {start.logs.last_words()}")


def _remember(desired: Desired, step: Step, host: Host) -> None:
    host.replace(desired.config.file(IDENTITY), step.on)


def _end(desired: Desired, step: Step, host: Host) -> None:
    pid = find(desired.config, host)
    end_process("etcd", pid, host, (signal.SIGTERM, END_SECONDS))


def _shorten(desired: Desired, step: Step, host: Host) -> None:
    shorten(desired.config.file(LOG), host)


def own_files(config: Config, host: Host) -> tuple[str, ...]:
    """Return what osvc_ha has made in the folder. What lacks our mark is somebody else's."""
    there = host.names(config.file(""))
    marked = (DATA, SNAPSHOTS, LOG, f"{LOG}.1", IDENTITY) if IDENTITY in there else ()
    return tuple(
        name for name in (*((CA, CLIENT, ROOT_CERT, ROOT_PASSWORD, MEMBER) if are_ours(config, host) else ()), *marked) if name in there
    )


def _tidy(desired: Desired, step: Step, host: Host) -> None:
    config = desired.config
    for file in map(config.file, own_files(config, host)):
        host.remove_tree(file) if file.is_dir() else host.remove(file)
    for name in (DATA, ""):
        host.remove_directory(config.file(name))


DO = {"begin": _launch, "launch": _launch, "remember": _remember, "end": _end, "shorten": _shorten, "tidy": _tidy}
