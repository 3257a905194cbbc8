"""Our files, the data directory, and what on this machine would keep it from being served."""

from __future__ import annotations

import os
import re
import shutil
import signal
import sys
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine import extras, processes, untrusted
from osvc_ha.machine.accounts import own_folder, plain_environment, run_as
from osvc_ha.machine.port_holders import who_listens
from osvc_ha.machine.secret_files import write_secret
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.plugins.containers import remove_container
from osvc_ha.systems.patroni.config import (
    BACKUP_LOG,
    DATA,
    ETCD_CA,
    ETCD_CERT,
    HOME,
    IMAGE,
    LOG,
    SCRIPTS,
    STARTED,
    TLS_CA,
    TLS_CERT,
    YML,
    Config,
)
from osvc_ha.systems.patroni.state import Actual, Desired, Disk
from osvc_ha.systems.patroni.state.archive import SEGMENT, position
from osvc_ha.systems.patroni.state.keys import Position

from . import container, process

# How new the data of a stopped PostgreSQL is.

LSN = r"[0-9A-F]+/[0-9A-F]+"
WAL_SECONDS = "15"


def _enter(config: Config, host: Host) -> tuple[str, ...]:
    """The node's programs run as root, because data that is to be imported has another owner."""
    return container.enter_programs(config, host) if config.image else ()


def read_control(config: Config, data: Path, host: Host) -> dict[str, str]:
    """Return the control file of a data directory, in the words of pg_controldata; {} when it has none."""
    reported = host.run([*_enter(config, host), config.program("pg_controldata"), str(data)], env=plain_environment("")).out
    return {key: value.strip() for key, _, value in (line.partition(":") for line in reported.splitlines())}


def read_position(config: Config, exactly: bool, host: Host) -> Position:
    """The control file knows only the last checkpoint. exactly: read the WAL from there to its end."""
    data = config.file(DATA)
    variables = plain_environment("")
    if config.image and not exactly:
        return Position(_read_system(data))
    control = read_control(config, data, host)
    system = control.get("Database system identifier", "")
    timelines = [int(name[:8], 16) for name in host.names(data / "pg_wal") if SEGMENT.match(name)] if system and exactly else []
    if not timelines:
        return Position(system)
    timeline = max(timelines)
    forks = re.findall(rf"^\d+\s+({LSN})", host.read(data / "pg_wal" / f"{timeline:08X}.history", lossy=True) or "", re.MULTILINE)
    begin = max(control["Latest checkpoint location"], *forks, "0/0", key=position)
    # pg_waldump ends with 1 at the end of the WAL. Its last record does not count when `timeout` has ended it.
    script = '{ timeout "$@"; echo "code $?"; } | tail -n 2'
    dump = [config.program("pg_waldump"), "-p", str(data / "pg_wal"), "-t", str(timeline), "-s", begin]
    end = host.run(
        [*_enter(config, host), "sh", "-c", script, "sh", WAL_SECONDS, *dump],
        float(WAL_SECONDS) + (10 if config.image else 2),
        env=variables,
    ).out
    last = re.search(rf"lsn: ({LSN}).*\ncode 1\n", end)
    return Position(system, timeline, position(last[1]) if last else 0, "standby.signal" not in host.names(data))


def _read_system(data: Path) -> str:
    """The identifier is the first field of the control file. A container for pg_controldata would slow each check of a start."""
    first = untrusted.read_start(data, "global/pg_control", 8)
    return str(int.from_bytes(first, sys.byteorder)) if len(first) == 8 else ""


WRITTEN = (ETCD_CA, ETCD_CERT, TLS_CA, TLS_CERT, IMAGE, STARTED, YML)
RULES = ("pg_hba.conf", "pg_ident.conf")
KEPT = ".before-patroni"
ELSEWHERE = re.compile(r"^\s*(data_directory|hba_file|ident_file)\b", re.MULTILINE)
GUIDE = "move it away, and let `osvc-ha patroni import` copy it"


def read_disk(actual: Actual, desired: Desired, host: Host) -> Disk:
    """Read the data directory. actual: the check so far."""
    config = desired.config
    data = desired.config.file(DATA)
    names = host.names(data)
    space = shutil.disk_usage(data.parent) if names else None
    free = space.free / (space.used + space.free or 1) if space else 1.0
    missing = "" if actual.pid else _missing(config, host) or ("" if actual.choice.image.id else actual.choice.trouble)
    if actual.pid or missing:
        return Disk(bool(names), obstacle=missing, free=free)
    position = read_position(config, not actual.no_etcd and not actual.stored.is_begun, host) if names else Position()
    imported = bool(names) and "postgresql.base.conf" not in names
    return Disk(
        bool(names),
        position,
        # pg_basebackup writes the label first, and the control file last.
        unfinished="backup_label" in names and not position.system and YML in actual.files,
        own_rules=imported and RULES[0] in names and RULES[0] + KEPT not in names,
        obstacle=(_unfit(config, position, imported, host) if names else "")
        or ("" if actual.postmaster else _describe_port_holder(desired, host)),
        free=free,
    )


def _missing(config: Config, host: Host) -> str:
    if not process.program(config):
        return f"patroni={config.patroni}: not found; install it: {extras.command('patroni')}"
    if config.image:
        return ""
    if not shutil.which(f"{config.programs}/pg_controldata"):
        return f"programs={config.programs}: PostgreSQL is not there; install it, or name its directory"
    if lacks_locale(config.locale, host):
        return f"locale={config.locale}: this node lacks it; add it with `dpkg-reconfigure locales`"
    return ""


def lacks_locale(locale: str, host: Host) -> bool:
    """Does this node lack it?"""
    return locale not in ("C", "C.UTF-8") and bool(host.run(["env", f"LC_ALL={locale}", "locale"]).err)


def _unfit(config: Config, position: Position, imported: bool, host: Host) -> str:
    data = config.file(DATA)
    if not position.system:
        return f"{data} has files, but no whole database; move them away, and the data is copied from the leader"
    settings = host.read(data / "postgresql.conf", lossy=True) if imported else ""
    if settings is None:
        return f"{data} has no postgresql.conf; {GUIDE}"
    found = ELSEWHERE.search(settings)
    return f"{data}/postgresql.conf sets {found[1]}, which leads elsewhere; {GUIDE}" if found else ""


def _describe_port_holder(desired: Desired, host: Host) -> str:
    """Say who else has the port. Debian's own cluster listens on loopback only, but it has the socket."""
    config = desired.config
    owner = processes.pid_in(Path(config.socket_dir, f".s.PGSQL.{config.port}.lock"), host)
    if not processes.confirm(owner, lambda process: "postgres" in process.argv[0], host) and host.bindable(
        desired.addresses[desired.local], config.port
    ):
        return ""
    return f"port={config.port}: {who_listens(config.port, host) or 'is in use; choose another'}"


def _write(desired: Desired, step: Step, host: Host) -> None:
    config = desired.config
    own_folder(config.file(HOME), config.user)
    with host.lock(config.file(process.LOCK), process.LOCK_SECONDS):
        write_secret(config.file(step.on), step.payload, config.user, host)
    pid = process.find(config, host)
    if pid and step.on != STARTED:
        host.kill(pid, signal.SIGHUP)


def _keep(desired: Desired, step: Step, host: Host) -> None:
    data = desired.config.file(DATA)
    for name in set(RULES) & set(host.names(data)):
        done = host.run([*run_as(desired.config.user), "cp", "-n", str(data / name), str(data / (name + KEPT))])
        if done.code:
            raise ApplyError(f"{done.words}; the data has to belong to {desired.config.user}")


def _set_aside(desired: Desired, step: Step, host: Host) -> None:
    process.end_postgres(desired.config, 0.0, host)
    host.move(desired.config.file(DATA), desired.config.file(f"{DATA}.unfinished-{os.urandom(3).hex()}"))


def _remove(desired: Desired, step: Step, host: Host) -> None:
    host.remove_tree(desired.config.file(DATA))


def _tidy(desired: Desired, step: Step, host: Host) -> None:
    if desired.config.image:
        remove_container(desired.config.engine, container.name_container(desired.config), host)
        host.remove_tree(desired.config.file(SCRIPTS))
    for name in (f"{HOME}/pgpass", LOG, f"{LOG}.1", BACKUP_LOG, process.LOCK, *WRITTEN):
        host.remove(desired.config.file(name))
    for name in (DATA, HOME, ""):
        host.remove_directory(desired.config.file(name))


DO = {"write": _write, "keep": _keep, "set-aside": _set_aside, "remove": _remove, "tidy": _tidy}
