"""The jobs of the node process: what it does between a resource's start and its stop.

Each job is a file below /run. So a new node process goes on with all jobs, and a boot ends them.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import closing
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote

from osvc_ha.agents.jobs import calls
from osvc_ha.agents.jobs.process import DIRECTORY, end_node_process, ensure_node_process, find_node_process
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.records import DamagedRecord, Format, OtherFormat

JOBS = DIRECTORY / "jobs"
# The command that has the node process compare one job with its file.
SYNC = "sync-job"


class Job(NamedTuple):
    """Holds one job. system: whose job it is. log: the file for its log. order: what that system needs to run it.

    environ: the variables of its programs, if not those of the node process. given_at: by time.monotonic.
    """

    system: str
    log: str
    order: Mapping[str, Any]
    environ: Mapping[str, str] | None = None
    given_at: float = 0.0


JOB_FORMAT = Format(Job, 1, in_status=True)


def name_job(system: str, directory: Path) -> str:
    """Return the name of the job that has this directory to itself."""
    return f"{system}@{quote(str(directory), safe='')}"


def list_jobs(host: Host) -> tuple[str, ...]:
    """Return the names of all jobs. A name with a dot in front is a file that is being written."""
    return tuple(name for name in host.names(JOBS) if not name.startswith("."))


def read_job(name: str, host: Host) -> Job | None:
    """Return a job; None if there is none, or this version cannot read its file."""
    try:
        return JOB_FORMAT.load(host.read(JOBS / name, lossy=True) or "", JOBS / name)
    except DamagedRecord, OtherFormat:
        return None


def write_job(name: str, job: Job, host: Host) -> None:
    """Write a job's file. Its variables may be secrets."""
    host.make_directory(DIRECTORY.parent, 0o755)
    host.make_directory(DIRECTORY, 0o700)
    host.replace(JOBS / name, JOB_FORMAT.dump(job._replace(given_at=host.monotonic())), 0o600, 0o700)


def begin_job(name: str, job: Job, host: Host) -> int:
    """Have the node process run a job, in place of an earlier one of that name. Returns the pid of that process."""
    ensure_node_process(host)
    write_job(name, job, host)
    _sync_job(name, host)
    return find_node_process(host)


def end_job(name: str, host: Host) -> None:
    """Remove a job, and wait until it has ended."""
    if host.read(JOBS / name, lossy=True) is not None:
        host.remove(JOBS / name)
        _sync_job(name, host)


def _sync_job(name: str, host: Host) -> None:
    """Have the node process compare a job with its file.

    A thread cannot be killed. So a job that does not end costs the process, and the next process goes on with the other jobs.
    """
    try:
        with closing(calls.Connection()) as connection:
            # A process that has just ended runs no job any more, and the next one reads the files.
            is_done = not connection.read_greeting(calls.SILENCE_SECONDS) or not connection.ask((SYNC, name), "", {}, lambda *_: None)
    except TimeoutError:
        is_done = False
    except OSError:
        return
    if not is_done:
        end_node_process(host, gently=False)
        try:
            ensure_node_process(host)
        except ApplyError as error:
            raise ApplyError(f"the node process hung, and was ended; {error}") from error
