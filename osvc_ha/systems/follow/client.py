"""Looks at the follower's process and at its last report, starts and ends it. No decisions."""

from __future__ import annotations

import signal
from collections.abc import Callable, Mapping
from typing import Tuple

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.machine.daemon import Start, after, end_process
from osvc_ha.machine.logs import Logs
from osvc_ha.machine.processes import Process
from osvc_ha.machine.wakeups import poke
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.last_check import parse_seen
from osvc_ha.planner.types import Step
from osvc_ha.systems.follow.config import Config
from osvc_ha.systems.follow.state import Actual

END_SECONDS = 15.0


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """Return the process, and its last check."""
    seen = parse_seen(host.read(config.seen_file))
    pid = _find(config, host)
    command = _command(processes.command_line(pid, host)) if pid else ()
    return Actual(pid, command, max(0.0, host.now() - seen.looked_at), seen, config.log_file.name in host.names(config.log_file.parent))


def _find(config: Config, host: Host) -> int:
    """Pid of our follower, 0 when it does not run.

    Its report names it. All processes are searched where that does not help: a follower that was just started has not reported yet, and
    would come up after a stop that overlooked it.
    """

    def ours(process: Process) -> bool:
        return "watch" in process.argv and process.has(str(config.runtime_dir), "--runtime-dir")

    reported = parse_seen(host.read(config.seen_file)).pid
    return processes.confirm(reported, ours, host) or next((process.pid for process in processes.search(ours, host)), 0)


def _command(argv: Tuple[str, ...]) -> Tuple[str, ...]:
    """Without the interpreter that the first line of a script puts in front."""
    at = argv.index("watch") if "watch" in argv else 1
    return argv[max(0, at - 1) :]


def _launch(config: Config, step: Step, host: Host) -> None:
    host.remove(config.seen_file)
    start = Start(config.program, host, Logs(host, config.log_file))
    start.launch(config.argv, config.log_file)
    _await_look(config, start, host)


def _await(config: Config, step: Step, host: Host) -> None:
    """For a follower that an earlier start has launched. That start gave it its time, so one that hangs is ended."""
    start = Start(config.program, host, Logs(host, config.log_file))
    start.adopt(_find(config, host))
    # It may have checked, and its report be lost: without a wake-up it checks again only after its resync.
    poke(config.runtime_dir / "watch.sock")
    try:
        _await_look(config, start, host)
    except ApplyError as error:
        _end(config, step, host)
        raise ApplyError(f"{error}; it was ended, start it anew") from error


def _await_look(config: Config, start: Start, host: Host) -> None:
    def looked() -> bool:
        seen = parse_seen(host.read(config.seen_file))
        return seen.pid == start.pid and seen.looked_at > 0

    if not start.wait(looked, after(config.start_timeout, host)):
        raise ApplyError(f"process {start.pid} has not checked within {config.start_timeout} s: {start.logs.last_words()}")


def _end(config: Config, step: Step, host: Host) -> None:
    pid = _find(config, host)
    # It keeps nothing in memory that the next one needs, so it may be killed.
    end_process("follower", pid, host, (signal.SIGTERM, END_SECONDS))
    host.remove(config.seen_file)


def _tidy(config: Config, step: Step, host: Host) -> None:
    """Its own files, and its folder unless somebody else has a file there."""
    host.remove(config.log_file)
    host.remove_directory(config.runtime_dir)


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {"launch": _launch, "await": _await, "end": _end, "tidy": _tidy}


def apply(config: Config, step: Step, host: Host) -> None:
    """Do one step. ApplyError with the follower's last words."""
    DO[step.do](config, step, host)
