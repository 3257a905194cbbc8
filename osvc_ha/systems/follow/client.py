"""Looks at the follower's job or process and at its last report, starts and ends it. No decisions."""

from __future__ import annotations

import signal
from collections.abc import Callable, Mapping
from dataclasses import replace

from osvc_ha.agents.jobs import files as jobs
from osvc_ha.agents.jobs.process import find_node_process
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
    """Return the job or the process, and its last check."""
    seen = parse_seen(host.read(config.seen_file))
    found = Actual(age=max(0.0, host.now() - seen.looked_at), seen=seen, files=config.log_file.name in host.names(config.log_file.parent))
    if job := jobs.read_job(name_job(config), host):
        pid = find_node_process(host)
        age = min(host.monotonic() - job.given_at, processes.age_of(pid, host))
        return replace(found, pid=pid, argv=tuple(job.order["argv"]), job=True, begins=age < config.start_timeout)
    pid = find_own_process(config, host)
    return replace(found, pid=pid, argv=read_command(pid, host)) if pid else found


def name_job(config: Config) -> str:
    """Return the name of its job in the node process."""
    return jobs.name_job("follow", config.runtime_dir)


def describe_job(config: Config, environ: Mapping[str, str]) -> jobs.Job:
    """Return its job. The variables may hold a token for DNS."""
    return jobs.Job("follow", str(config.log_file), {"argv": list(config.argv)}, dict(environ))


def find_own_process(config: Config, host: Host) -> int:
    """Return the pid of a follower that is a process of its own; 0 when there is none.

    Its report names it. All processes are searched where that does not help: a follower that was just started has not reported yet, and
    would come up after a stop that overlooked it.
    """

    def ours(process: Process) -> bool:
        return "watch" in process.argv and process.has(str(config.runtime_dir), "--runtime-dir")

    reported = parse_seen(host.read(config.seen_file)).pid
    return processes.confirm(reported, ours, host) or next((process.pid for process in processes.search(ours, host)), 0)


def read_command(pid: int, host: Host) -> tuple[str, ...]:
    """Return the command line of a follower, without the interpreter that the first line of a script puts in front."""
    argv = processes.command_line(pid, host)
    at = argv.index("watch") if "watch" in argv else 1
    return argv[max(0, at - 1) :]


def _launch(config: Config, step: Step, host: Host) -> None:
    start = Start(config.program, host, Logs(host, config.log_file))
    # The job of a node process that has died would otherwise go on with its earlier keywords.
    jobs.end_job(name_job(config), host)
    host.remove(config.seen_file)
    if config.is_job:
        start.pid = jobs.begin_job(name_job(config), describe_job(config, host.environ), host)
        _await_or_end(config, start, host)
    else:
        start.launch(config.argv, config.log_file)
        _await_look(config, start, host)


def _await(config: Config, step: Step, host: Host) -> None:
    """For a follower that an earlier start has launched. That start gave it its time, so one that hangs is ended."""
    start = Start(config.program, host, Logs(host, config.log_file))
    start.adopt(find_node_process(host) if jobs.read_job(name_job(config), host) else find_own_process(config, host))
    # It may have checked, and its report be lost: without a wake-up it checks again only after its resync.
    poke(config.runtime_dir / "watch.sock")
    _await_or_end(config, start, host)


def _await_or_end(config: Config, start: Start, host: Host) -> None:
    try:
        _await_look(config, start, host)
    except ApplyError as error:
        _end_follower(config, host)
        raise ApplyError(f"{error}; it was ended, start it anew") from error


def _await_look(config: Config, start: Start, host: Host) -> None:
    def looked() -> bool:
        seen = parse_seen(host.read(config.seen_file))
        # The node process may have been replaced meanwhile.
        return seen.looked_at > 0 and seen.pid in (start.pid, find_node_process(host))

    if not start.wait(looked, after(config.start_timeout, host)):
        raise ApplyError(f"process {start.pid} has not checked within {config.start_timeout} s: {start.logs.last_words()}")


def _end(config: Config, step: Step, host: Host) -> None:
    _end_follower(config, host)


def _end_follower(config: Config, host: Host) -> None:
    jobs.end_job(name_job(config), host)
    end_own_process(config, host)
    host.remove(config.seen_file)


def end_own_process(config: Config, host: Host) -> None:
    """End a follower that is a process of its own. It keeps nothing in memory that the next one needs, so it may be killed."""
    end_process("follower", find_own_process(config, host), host, (signal.SIGTERM, END_SECONDS))


def _tidy(config: Config, step: Step, host: Host) -> None:
    """Its own files, and its folder unless somebody else has a file there."""
    host.remove(config.log_file)
    host.remove_directory(config.runtime_dir)


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {"launch": _launch, "await": _await, "end": _end, "tidy": _tidy}


def apply(config: Config, step: Step, host: Host) -> None:
    """Do one step. ApplyError with the follower's last words."""
    DO[step.do](config, step, host)
