"""Starting the server, waiting until it takes writes, and ending it: fast, then immediately, then by force."""

from __future__ import annotations

import logging
import os
import re
import signal
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.accounts import give
from osvc_ha.machine.daemon import KILL_SECONDS, POLL, Idle, Start, end
from osvc_ha.machine.logs import Logs
from osvc_ha.machine.processes import age_of, cpu_time, transferred, waits_for_device
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.systems.postgres.config import Config
from osvc_ha.systems.postgres.plan.status import locale_words, waiting
from osvc_ha.systems.postgres.state import Actual, Answer, Kind
from osvc_ha.systems.postgres.state.processes import Process, works

from .asking import as_owner, ask, server_environment
from .directory import look, mounted, noted, progress, text_on_disk
from .machine import command_of, lock_holder, running

# Does a server that starts get on? By what its startup process and its checkpointer have done, which the kernel counts.

LOG = logging.getLogger("osvc_ha.postgres")
LOOKS = 8
# A busy machine keeps us from looking as much as it keeps the server from working.
LEAST_LOOKS = 5
# For a single answer of the disk: one fsync after a crash may write much.
DISK_SECONDS = 60.0
MOST_SECONDS = 5.0
TELL_SECONDS = 30.0


class Recovery:
    """The patience of one start. ``stands``: nothing has moved for ready_timeout."""

    def __init__(self, config: Config, pid: int, host: Host) -> None:
        self._config = config
        self._pid = pid
        self._host = host
        self._idle = Idle(host, min(MOST_SECONDS, config.ready_timeout / LOOKS))
        self._next_warning = host.monotonic() + config.ready_timeout
        self._children: tuple[Process, ...] = ()
        self._at_disk = False

    def stands(self) -> bool:
        """Has it done nothing for so long?"""
        seconds = self._idle.seconds(self._work)
        if self._host.monotonic() >= self._next_warning and not self._idle.looks:
            self._next_warning = self._host.monotonic() + TELL_SECONDS
            words = progress(self._config, self._children, self._host) or "it gets on"
            LOG.warning("postgres %s: the recovery takes longer than ready_timeout, and is waited for: %s", self._config.directory, words)
        patience = max(self._config.ready_timeout, DISK_SECONDS if self._at_disk else 0)
        return self._idle.looks >= LEAST_LOOKS and seconds >= patience

    def is_left_alone(self) -> bool:
        """Is it time to end the start, before the agent does, while the recovery goes on? The plan then says that it is not waited for."""
        return age_of(self._pid, self._host) >= self._config.longest_wait

    def _work(self) -> tuple[str, ...]:
        self._children = running(self._config, self._host, self._pid).children
        self._at_disk = any(waits_for_device(pid) for pid in (self._pid, *(child.pid for child in self._children)))
        return work_of(self._children)


def work_of(children: Iterable[Process]) -> tuple[str, ...]:
    """Return what has been done for the recovery; equal to an earlier one when nothing has been since.

    One that waits for WAL does nothing.
    """
    done = ((" ".join(process.command), str(cpu_time(process.pid)), str(transferred(process.pid))) for process in works(children))
    return tuple(word for words in done for word in words)


READY_POLL = 0.02
END_SECONDS = 60.0
# The postmaster itself kills children that do not end 5 s after an immediate shutdown began (SIGKILL_CHILDREN_AFTER_SECS).
IMMEDIATE_SECONDS = 15.0
TAIL_LETTERS = 65536
MEGABYTE = 1024**2
# In these languages at least; else the last lines will do.
CAUSE = re.compile(r"FATAL:|PANIC:|ERROR:|LOG:  (?:could not|syntax error|unrecognized|invalid (?!record))")
GRAVE = re.compile(rf"{CAUSE.pattern}|HINT:|DETAIL:|CONTEXT:")
# "starting PostgreSQL 15.14 (Debian …) on x86_64-pc-linux-gnu, compiled by …"
BEGINNING = re.compile(r"PostgreSQL \d.* on .*, ")


def launch(config: Config, step: Step, host: Host) -> None:
    """Start the postmaster and wait. Its own interlocks judge once more."""
    _folders(config)
    argv = [f"{config.programs}/postgres", "-D", config.directory, "-p", str(config.port), "-k", config.socket_dir]
    # Whatever its files say: nothing but the volume is served.
    argv += ["-c", f"listen_addresses={','.join(config.listen)}", "-c", f"data_directory={config.directory}"]
    argv += ["-c", f"config_file={config.config_file}"] if config.config_file else []
    start = Start("postgres", host, ServerLogs(config, host))
    start.launch([*as_owner(config), *argv], Path(config.log), server_environment(config))
    _await(config, start, host)


def wait(config: Config, step: Step, host: Host) -> None:
    """Wait for a server that an earlier start, or somebody else, has launched."""
    start = Start("postgres", host, ServerLogs(config, host))
    start.adopt(running(config, host).postmaster)
    _await(config, start, host)


def _folders(config: Config) -> None:
    """Of log and socket. /run is empty after a boot."""
    try:
        Path(config.log).parent.mkdir(0o755, parents=True, exist_ok=True)
        if not os.path.isdir(config.socket_dir):
            os.makedirs(config.socket_dir, 0o755)
            give(config.socket_dir, config.user)
    except OSError as error:
        raise ApplyError(f"{error.filename}: cannot be made: {error.strerror}") from error


def _await(config: Config, start: Start, host: Host) -> None:
    """Wait until it takes writes.

    A recovery that gets on is waited for, since a start that fails is undone, and the next one begins anew.
    """
    recovery = Recovery(config, start.pid, host)

    def serves() -> bool:
        stands = recovery.stands()
        # Its own file first: psql costs 20 ms.
        if _phase(config, start.pid, host) not in ("ready", "standby") and not stands:
            return False
        answer = ask(config, host)
        if answer.kind is Kind.ANSWERS and not answer.in_recovery:
            return True
        actual = _look(config, start.pid, answer, host)
        if not actual.serves and actual.answer.kind is Kind.LOCALE:
            raise ApplyError(locale_words(actual.answer.words, config.database, ""))
        if not actual.serves and stands:
            words = waiting(actual)
            raise ApplyError(f"not ready within {config.ready_timeout:g} s: {words}; it goes on, and ready_timeout may be raised")
        return actual.serves

    start.wait(serves, recovery.is_left_alone, READY_POLL)


def _phase(config: Config, pid: int, host: Host) -> str:
    reported = noted(config, host)
    return reported.phase if reported.pid == pid else ""


def _look(config: Config, pid: int, answer: Answer, host: Host) -> Actual:
    found = running(config, host, pid)
    return Actual("", look(config, host), postmaster=pid, answer=answer, progress=progress(config, found.children, host))


class ServerLogs(Logs):
    """Its log, or what its own logging collector writes; and whether the volume has room, which neither may say plainly."""

    def __init__(self, config: Config, host: Host) -> None:
        super().__init__(host, Path(config.log), matters=lambda line: line if GRAVE.search(line) else "", port=config.port)
        self._config = config

    def lines(self) -> list[str]:
        """Return the lines of the collector, where the log says no more than where that writes."""
        own = super().lines()
        return own if any(map(CAUSE.search, own)) else self._collected() or own

    def last_words(self) -> str:
        """Return why it ended."""
        found = look(self._config, self.host)
        room = found.free // MEGABYTE
        full = f"; the volume is full ({room} MB free): make room, but delete nothing below {self._config.directory}"
        return super().last_words() + (full if found.size and room < 32 else "")

    def _collected(self) -> list[str]:
        """Since the last start."""
        names = text_on_disk(f"{self._config.directory}/current_logfiles", self.host).split()
        file = os.path.join(self._config.directory, names[1]) if len(names) > 1 else ""
        lines = text_on_disk(file, self.host)[-TAIL_LETTERS:].splitlines() if file else []
        return lines[max((at for at, line in enumerate(lines) if BEGINNING.search(line)), default=0) :]


def stop(config: Config, step: Step, host: Host) -> None:
    """Stop the server, and wait until no process of it is left, so that the volume can go.

    Ended otherwise than fast, it recovers at the next start.
    """

    def postmaster() -> Sequence[int]:
        return list(filter(None, [running(config, host).postmaster]))

    fast = (signal.SIGINT, config.stop_timeout)
    immediate = (signal.SIGQUIT, IMMEDIATE_SECONDS)
    end(f"postgres {config.directory}", postmaster, host, fast, immediate)
    end_orphans(config, step, host)


def end_orphans(config: Config, step: Step, host: Host) -> None:
    """End the children of a dead postmaster.

    They end by themselves when they notice, and never begin anything new. What they committed is in the WAL.
    """
    end(f"postgres {config.directory}", lambda: running(config, host).orphans, host, (signal.SIGQUIT, KILL_SECONDS))


def await_end(config: Config, step: Step, host: Host) -> None:
    """Wait for a server that is shutting down already."""
    if not host.wait(lambda: not running(config, host).postmaster, max(END_SECONDS, config.stop_timeout), POLL):
        raise ApplyError("the server is still shutting down; stop the service to end it")


def remove_pid_file(config: Config, step: Step, host: Host) -> None:
    """Remove a stale pid file. Checks once more: not if any process works there, the file names another by now, or the volume is gone."""
    file = Path(config.directory) / "postmaster.pid"
    pid = noted(config, host).pid
    found = running(config, host, pid)
    if found.postmaster or found.orphans or str(pid) != step.arg("pid") or not mounted(config, host):
        raise ApplyError(f"{file} was not removed: the server was started meanwhile, or the volume is gone")
    host.remove(file)


def remove_lock(config: Config, step: Step, host: Host) -> None:
    """Remove a stale lock file. Checks the holder once more."""
    file = Path(f"{config.socket}.lock")
    holder = lock_holder(config, host)
    if holder > 0 and holder in running(config, host).others:
        raise ApplyError(f"{file} was not removed: process {holder} uses it, {command_of(holder, host)}")
    host.remove(file)


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {
    "launch": launch,
    "wait": wait,
    "await-end": await_end,
    "stop": stop,
    "end-orphans": end_orphans,
    "remove-pid-file": remove_pid_file,
    "remove-lock": remove_lock,
}
