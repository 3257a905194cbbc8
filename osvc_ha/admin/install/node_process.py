"""Has the node process run, in the installed version."""

from __future__ import annotations

import os
from collections.abc import Iterator

from osvc_ha import PROGRAM
from osvc_ha.agents import drained
from osvc_ha.agents.jobs.calls import read_stamp
from osvc_ha.agents.jobs.files import list_jobs
from osvc_ha.agents.jobs.process import end_node_process, ensure_node_process, read_running_stamp
from osvc_ha.host import Host
from osvc_ha.node.sickness import reserve
from osvc_ha.planner.types import Step

NAME = "the node process"


def plan_steps(gone: bool, host: Host) -> Iterator[Step]:
    """Yield the steps. gone: for an uninstall, which leaves the process to the services that still run, without its guard."""
    stamp = read_running_stamp()
    if not gone:
        if stamp is None:
            yield Step("start", NAME, "it does not run, so no guard stops this node's services in a split")
        elif stamp != read_stamp():
            yield Step("restart", NAME, "it runs another version" if stamp else "it does not answer")
        return
    # The job of a drain belongs to no running service, and its file stays after its end.
    if any(name != drained.JOB for name in list_jobs(host)):
        if stamp is not None and os.path.lexists(PROGRAM):
            yield Step("restart", NAME, "it goes on without the guard, for the services that still run")
        return
    if stamp is not None:
        yield Step("end", NAME, "osvc_ha is removed from this node")
    if reserve.DIRECTORY.exists():
        yield Step("remove", str(reserve.DIRECTORY), "only the node process needs this room on the disk")


def take_step(step: Step, host: Host) -> None:
    """Do one step. ApplyError when it fails."""
    if step.do == "remove":
        host.remove_tree(reserve.DIRECTORY)
    if step.do in ("end", "restart"):
        end_node_process(host, gently=read_running_stamp() != "")
    if step.do in ("start", "restart"):
        ensure_node_process(host)
