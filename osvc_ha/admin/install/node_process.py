"""Brings the node process to the installed version."""

from __future__ import annotations

from collections.abc import Iterator

from osvc_ha.agents import drained
from osvc_ha.agents.jobs.calls import read_stamp
from osvc_ha.agents.jobs.files import list_jobs
from osvc_ha.agents.jobs.process import end_node_process, ensure_node_process, read_running_stamp
from osvc_ha.host import Host
from osvc_ha.planner.types import Step

NAME = "the node process"


def plan_steps(gone: bool, host: Host) -> Iterator[Step]:
    """Yield the steps. gone: for an uninstall, which leaves the process to the services that still run."""
    # The job of a drain belongs to no running service, and its file stays after its end.
    stamp = read_running_stamp()
    has_jobs = any(name != drained.JOB for name in list_jobs(host))
    if gone:
        if stamp is not None and not has_jobs:
            yield Step("end", NAME, "osvc_ha is removed from this node")
        return
    if stamp != read_stamp() and (stamp is not None or has_jobs):
        yield Step("restart", NAME, "it runs another version" if stamp else "it does not answer")


def take_step(step: Step, host: Host) -> None:
    """Do one step. ApplyError when it fails."""
    if step.do == "restart":
        ensure_node_process(host)
    else:
        end_node_process(host)
