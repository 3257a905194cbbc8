"""Brings the node process to the installed version, and moves the followers and watchers of an earlier version into it."""

from __future__ import annotations

from collections.abc import Iterator

from osvc_ha.agents import drained
from osvc_ha.agents.jobs.calls import read_stamp
from osvc_ha.agents.jobs.files import list_jobs
from osvc_ha.agents.jobs.hosting import PART
from osvc_ha.agents.jobs.process import end_node_process, ensure_node_process, read_running_stamp
from osvc_ha.agents.last_keywords import list_remembered
from osvc_ha.host import Host
from osvc_ha.planner.registry import find_systems, load_part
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
    for system, config in list_remembered(find_systems(PART), host):
        find = getattr(load_part(system.name, PART), "find_old_process", None)
        if pid := find and find(config, host):
            yield Step("adopt", f"process {pid}", f"{NAME} does its work for {config.path} now", context=(system.name, config))


def take_step(step: Step, host: Host) -> None:
    """Do one step. ApplyError when it fails."""
    if step.do == "adopt":
        system, config = step.context
        load_part(system, PART).adopt_process(config, host)
    elif step.do == "restart":
        ensure_node_process(host)
    else:
        end_node_process(host)
