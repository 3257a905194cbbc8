"""Followers and application watchers were processes of their own. Each is ended, and its job goes on in the node process."""

from __future__ import annotations

import json
import signal
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from osvc_ha import PROGRAM
from osvc_ha.admin.install.migrations import Change, Needs
from osvc_ha.agents import servers
from osvc_ha.agents.jobs import files as jobs
from osvc_ha.agents.jobs.process import ensure_node_process
from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.machine.daemon import end_process
from osvc_ha.machine.processes import Process

NEEDS = Needs.NOTHING
WATCHER = "osvc_ha.systems.application.client.watcher"
GENTLY = (signal.SIGTERM, 15.0)
# In a follower's directory, from before its process is ended until its job has begun.
MOVING = "moving"


def list_changes(host: Host) -> Iterator[Change]:
    """Yield a change for each of these processes, and for each follower that is half moved."""
    for process in processes.search(lambda process: _is_of_root(process, host), host):
        name = f"process {process.pid}"
        if process.argv[-2:-1] == (WATCHER,):
            yield Change(name, "the node process watches its containers now", partial(_move_watcher, process, host))
        elif log := _find_follower_log(process):
            yield Change(name, "the node process runs this follower now", partial(_move_follower, process, log, host))
    for name in jobs.list_jobs(host):
        job = jobs.read_job(name, host)
        if job and job.system == "follow" and Path(job.log).with_name(MOVING).exists():
            yield Change(job.log, "an install was interrupted before this follower had begun", partial(_begin_follower, name, job, host))


def _is_of_root(process: Process, host: Host) -> bool:
    """Is it a process of the node's own root? A container or another account can show any command line, and jobs run as root."""
    return "\nUid:\t0\t0\t" in processes.text_of(process.pid, "status", host) and processes.shares(process.pid, "pid")


def _find_follower_log(process: Process) -> Path | None:
    """Return the log of a follower that a resource has started. A person's `osvc-ha watch` logs elsewhere."""
    if (PROGRAM, "watch") not in zip(process.argv, process.argv[1:]):
        return None
    folder = dict(zip(process.argv, process.argv[1:])).get("--runtime-dir")
    if folder is None:
        return None
    log = Path(folder, "watch.log")
    # The log may have been rotated or removed.
    written = (processes.PROC / str(process.pid) / "fd/2").resolve()
    return log if str(written).startswith(str(log.resolve())) else None


def _move_follower(process: Process, log: Path, host: Host) -> None:
    """Replace the process by a job. The job's file is written first, so that no check finds the resource down."""
    variables = processes.text_of(process.pid, "environ", host).split("\0")
    environ = dict(variable.split("=", 1) for variable in variables if "=" in variable)
    argv = process.argv[process.argv.index(PROGRAM) :]
    name = jobs.name_job("follow", log.parent)
    job = jobs.Job("follow", str(log), {"argv": list(argv)}, environ)
    ensure_node_process(host)
    host.replace(log.with_name(MOVING), "")
    jobs.write_job(name, job, host)
    end_process("follower", process.pid, host, GENTLY)
    _begin_follower(name, job, host)


def _begin_follower(name: str, job: jobs.Job, host: Host) -> None:
    jobs.begin_job(name, job, host)
    host.remove(Path(job.log).with_name(MOVING))


def _move_watcher(process: Process, host: Host) -> None:
    """Replace the process by a job, unless the application was stopped since the package's upgrade."""
    order_file = Path(process.argv[-1])
    folder = order_file.parent
    order = host.read(order_file)
    if order and host.read(folder / "started") is not None:
        jobs.begin_job(jobs.name_job("application", folder), jobs.Job("application", str(folder / "log"), json.loads(order)), host)
    # Otherwise the agent would hear of a death, and restart the resource.
    servers.release([process.pid], host)
    end_process("watcher", process.pid, host, GENTLY)
