"""Looks at PgBouncer, starts and ends it."""

from __future__ import annotations

import re
import signal
from contextlib import suppress

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.machine.accounts import own_folder, plain_environment, run_as
from osvc_ha.machine.daemon import POLL, Start, after, end_process
from osvc_ha.machine.logs import Logs
from osvc_ha.machine.psql import Login
from osvc_ha.machine.secret_files import read_password, trouble, write_secret
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.planner.types import Step, Verb

from .config import INI, LOG, USERS, Config
from .plan import desired
from .state import Actual, Desired

# Not SIGINT: after that it still answers for a while, and a start would take it for running.
END_SECONDS = 5.0
# From this version on, SIGTERM waits until all clients have left, and SIGQUIT ends it at once.
WAITS = (1, 23)
VERSION_SECONDS = 3.0


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """Return the process, our files, its console, and the listener behind it."""
    pid = _find(config, host)
    unfit = trouble("password_file", config.password_file, host)
    files = {name: text for name in (USERS, INI) if (text := host.read(config.file(name), lossy=True)) is not None}
    password = "" if unfit else read_password(config.password_file, host)
    wanted = desired(config, cluster, Verb.FOLLOW)
    asked = pid and not unfit and wanted.address
    rows, silent = _ask(wanted, config.port, "pgbouncer", "SHOW CONFIG", host) if asked else ("", "")
    no_server = _ask(wanted, config.server_port, "postgres", "SELECT 1", host)[1] if asked else ""
    in_force = {row[0]: row[1] for line in rows.splitlines() if len(row := line.split("|")) > 1}
    return Actual(pid, files, password, unfit, silent, no_server, _version(config, pid, host), in_force)


def _version(config: Config, pid: int, host: Host) -> tuple[int, ...]:
    """After an upgrade of the package, the process is older than the program. It is never run with more rights than it has."""
    for program in (*([f"/proc/{pid}/exe"] if pid else ()), config.pgbouncer):
        with suppress(HaError):
            argv = [*run_as(config.user), program, "--version"]
            if said := re.match(r"PgBouncer (\d+)\.(\d+)", host.run(argv, VERSION_SECONDS, env=plain_environment(config.user)).out):
                return int(said[1]), int(said[2])
    return ()


def _find(config: Config, host: Host) -> int:
    words = (config.pgbouncer, str(config.file(INI)))
    found = processes.search(
        lambda process: process.argv[-2:] == words or (process.argv[1:] == words[1:] and process.argv[0].endswith("pgbouncer")), host
    )
    return found[0].pid if found else 0


def _silent(wanted: Desired, host: Host) -> str:
    return _ask(wanted, wanted.config.port, "pgbouncer", "SHOW VERSION", host)[1]


def _ask(wanted: Desired, port: int, database: str, statement: str, host: Host) -> tuple[str, str]:
    """Return the rows, and why there are none."""
    config = wanted.config
    try:
        login = Login(config.psql, config.role, read_password(config.password_file, host), database)
        return login.ask(wanted.address, port, statement, host), ""
    except HaError as error:
        return "", str(error)


def _start(config: Config, step: Step, host: Host) -> None:
    start = Start(config.pgbouncer, host, Logs(host, config.file(LOG), port=config.port))
    if step.do == "launch":
        start.launch((config.pgbouncer, str(config.file(INI))), config.file(LOG), plain_environment(config.user), config.user)
    else:
        start.adopt(_find(config, host))
    if not start.wait(lambda: not _silent(step.context, host), after(config.ready_timeout, host), POLL):
        raise ApplyError(f"PgBouncer has not answered within {config.ready_timeout:g} s: {_silent(step.context, host)}")


def apply(config: Config, step: Step, host: Host) -> None:
    """Do one step."""
    pid = _find(config, host)
    if step.do == "write":
        own_folder(config.file(""), "", 0o755)
        write_secret(config.file(step.on), step.payload, config.user, host)
        if pid:
            host.kill(pid, signal.SIGHUP)
    elif step.do == "end":
        at_once = signal.SIGQUIT if _version(config, pid, host) >= WAITS else signal.SIGTERM
        end_process("PgBouncer", pid, host, (at_once, END_SECONDS))
    elif step.do == "remove":
        host.remove(config.file(LOG))
        host.remove(config.file(step.on))
        host.remove_directory(config.file(""))
    else:
        _start(config, step, host)
