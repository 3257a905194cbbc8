"""Looks at PgBouncer, starts and ends it."""

from __future__ import annotations

import signal

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.machine.accounts import own_folder, plain_environment
from osvc_ha.machine.daemon import POLL, Start, after, end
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


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """The process, our files, its console, and the listener behind it."""
    pid, unfit = _find(config, host), trouble("password_file", config.password_file, host)
    files = {name: text for name in (USERS, INI) if (text := host.read(config.file(name), lossy=True)) is not None}
    password, wanted = "" if unfit else read_password(config.password_file, host), desired(config, cluster, Verb.FOLLOW)
    if not pid or unfit or not wanted.address:
        return Actual(pid, files, password, unfit)
    return Actual(pid, files, password, unfit, _silent(wanted, host), _fails(wanted, config.server_port, "postgres", "SELECT 1", host))


def _find(config: Config, host: Host) -> int:
    words = (config.pgbouncer, str(config.file(INI)))
    found = processes.search(lambda one: one.argv[-2:] == words or (one.argv[1:] == words[1:] and one.argv[0].endswith("pgbouncer")), host)
    return found[0].pid if found else 0


def _silent(wanted: Desired, host: Host) -> str:
    return _fails(wanted, wanted.config.port, "pgbouncer", "SHOW VERSION", host)


def _fails(wanted: Desired, port: int, database: str, statement: str, host: Host) -> str:
    config = wanted.config
    try:
        Login(config.psql, config.role, read_password(config.password_file, host), database).ask(wanted.address, port, statement, host)
    except HaError as error:
        return str(error)
    return ""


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
        end("PgBouncer", lambda: [pid] if host.alive(pid) else [], host, (signal.SIGTERM, END_SECONDS))
    elif step.do == "remove":
        host.remove(config.file(LOG))
        host.remove(config.file(step.on))
        host.remove_directory(config.file(""))
    else:
        _start(config, step, host)
