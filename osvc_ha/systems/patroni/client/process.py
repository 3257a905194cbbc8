"""The processes of Patroni and of its PostgreSQL."""

from __future__ import annotations

import os
import re
import shutil
import signal
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.machine.accounts import own_folder, plain_environment
from osvc_ha.machine.daemon import KILL_SECONDS, POLL, Start, after, end, end_process
from osvc_ha.machine.logs import Logs, last_of, shorten
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.systems.patroni.config import DATA, HOME, LOG, STARTED, YML, Config
from osvc_ha.systems.patroni.state import Answer, Desired

from . import container
from .given import read_given
from .images import read_own_image
from .members import ask
from .store import first_contact

STARTUP = Path(__file__).with_name("startup")
LOCK = "lock"
LOCK_SECONDS = 10.0
# PostgreSQL's errors quote what clients sent, so only its fatal ones count, without those that every start and stop brings.
ERROR = re.compile(
    r"(?:FATAL|PANIC|CRITICAL|^\w+: error|^ERROR|^[\w.]+Error): +(?!the database system is|terminating|recovery_end_command)(.+)"
)


def program(config: Config) -> str:
    """Return Patroni's path; "" when it is not installed."""
    return shutil.which(config.patroni, path=os.path.dirname(sys.executable)) or shutil.which(config.patroni) or ""


def find(config: Config, host: Host) -> int:
    """Return Patroni's pid; 0 when it does not run. An editor has the same file on its command line, and for a moment so has a child."""
    names = {"patroni", Path(config.patroni).name}
    file = str(config.file(YML))
    found = processes.search(
        lambda process: process.argv[-1] == file and len(process.argv) > 1 and Path(process.argv[-2]).name in names, host
    )
    return _find_eldest(found)


def _find_eldest(found: Sequence[processes.Process]) -> int:
    return next((process.pid for process in found if processes.parent_of(process.pid) not in (0, *(other.pid for other in found))), 0)


def postmaster(config: Config, host: Host) -> int:
    """Return the pid of the server of our data; 0 when it does not run."""
    if config.image:
        # postmaster.pid counts as the container does. The server's children have rewritten their command lines, but not at once.
        data = str(config.file(DATA))
        found = processes.search(lambda process: process.has(data, "-D"), host, ("postgres",))
        return _find_eldest(found)
    noted = processes.pid_in(config.file(DATA) / "postmaster.pid", host)
    return processes.confirm(noted, lambda process: _works_on_data(config, process), host)


def _works_on_data(config: Config, process: processes.Process) -> bool:
    with suppress(OSError):
        return str(config.file(DATA)) in process.argv or os.readlink(f"/proc/{process.pid}/cwd") == os.path.realpath(config.file(DATA))
    return False


def last_error(config: Config) -> str:
    """Return the last error from the log, which Patroni and PostgreSQL share."""
    return last_of(config.file(LOG), _matters)


def _matters(line: str) -> str:
    found = ERROR.search(line)
    return found[1] if found else ""


def _launch(desired: Desired, step: Step, host: Host) -> None:
    config = desired.config
    given = read_given(desired.config, host)
    start = Start(config.patroni, host, Logs(host, config.file(LOG), matters=_matters, port=config.rest_port))
    variables = first_contact(desired)
    # The agent and the follower may both start it, and a stop may have begun since the check.
    with host.lock(config.file(LOCK), LOCK_SECONDS):
        if find(config, host) or host.read(config.file(STARTED)) is None:
            return
        if config.image:
            start.watch(container.run_patroni(config, read_own_image(config, host), program(config), variables, host))
        else:
            if not os.path.isdir(config.socket_dir):
                own_folder(Path(config.socket_dir), config.user)
            argv = ("env", "-C", str(config.file(HOME)), program(config), str(config.file(YML)))
            own = {"HOME": str(config.file(HOME)), "PYTHONPATH": str(STARTUP)}
            start.launch(argv, config.file(LOG), {**plain_environment(config.user), **own, **variables}, config.user)
    if not start.wait(lambda: isinstance(ask(desired, given, desired.local), Answer), after(config.ready_timeout, host), POLL):
        raise ApplyError(f"Patroni has not answered within {config.ready_timeout:g} s: {start.logs.last_words()}")


def _end(desired: Desired, step: Step, host: Host) -> None:
    config = desired.config
    with host.lock(config.file(LOCK), LOCK_SECONDS):
        host.remove(config.file(STARTED))
        pid = find(config, host)
        server = postmaster(config, host)
    overdue = False
    if pid:
        hands_over = step.do == "end-at-once"

        def has_ended() -> bool:
            if not hands_over:
                _let_rewind_finish(pid, config, host)
            return not all(map(host.alive, (pid, server) if hands_over and server else (pid,)))

        # A rewind may run already, or begin just after the signal.
        has_ended()
        host.kill(pid, signal.SIGTERM)
        overdue = not host.wait(has_ended, config.stop_timeout)
        # Its group has initdb, pg_basebackup and the like. PostgreSQL has its own.
        host.kill(-pid, signal.SIGKILL)
        end_process("Patroni", pid, host)
    end_postgres(config, 0.0 if overdue else config.stop_timeout, host)


def _let_rewind_finish(patroni: int, config: Config, host: Host) -> None:
    """Patroni would kill pg_rewind, which leaves data that can neither be rewound again nor follow the leader."""
    if found := processes.search(lambda process: str(config.file(DATA)) in process.argv, host, ("pg_rewind",)):
        host.kill(patroni, signal.SIGSTOP)
        try:
            if not host.wait(lambda: not host.alive(found[0].pid), config.stop_timeout):
                host.kill(found[0].pid, signal.SIGKILL)
        finally:
            host.kill(patroni, signal.SIGCONT)


def end_postgres(config: Config, seconds: float, host: Host) -> None:
    """End what a dead, hung or paused Patroni leaves running. seconds: for a fast shutdown."""

    def left() -> list[int]:
        return [other.pid for other in processes.search(lambda process: _works_on_data(config, process), host, ("postgres",))]

    server = postmaster(config, host)
    end("PostgreSQL", lambda: [server] if host.alive(server) else [], host, (signal.SIGINT, seconds), (signal.SIGQUIT, KILL_SECONDS))
    end("PostgreSQL", left, host, (signal.SIGQUIT, 1.0))


def _shorten(desired: Desired, step: Step, host: Host) -> None:
    shorten(desired.config.file(LOG), host)


DO = {"launch": _launch, "end": _end, "end-at-once": _end, "shorten": _shorten}
