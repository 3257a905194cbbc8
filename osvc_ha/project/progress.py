"""What the status says of a project's revisions: the planner's steps that are left."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.project.ledger import files
from osvc_ha.project.ledger.watching import plan_here
from osvc_ha.project.ledger.writer import ask_living
from osvc_ha.project.plan.head import Stage
from osvc_ha.project.plan.observed import Observed
from osvc_ha.project.plan.steps import Do, plan_project
from osvc_ha.project.plan.votes import find_newest

from .apply.facts import read_report

ASK_SECONDS = 5.0


class Progress(NamedTuple):
    """Describes a project. revision: the number of the one that counts; 0 for none. failure: why the last change was taken back."""

    revision: int = 0
    verb: str = ""
    time: float = 0.0
    failure: str = ""
    left: Sequence[str] = ()


def describe_progress(project: str, asks_all: bool, cluster: Cluster, host: Host) -> Progress:
    """Return how far a project is. asks_all: otherwise only this node's files are read."""
    try:
        return _describe(project, asks_all, cluster, host)
    except HaError as error:
        return Progress(left=[f"its revision is unknown: {error}"])


def _describe(project: str, asks_all: bool, cluster: Cluster, host: Host) -> Progress:
    vote = files.read_vote(project, host)
    head = vote.head
    if not head.last:
        return Progress()
    current = files.read_revision(project, head.current, host) if head.current else None
    goal = files.read_revision(project, head.trying, host) if head.trying else current
    left = []
    if asks_all:
        orders = Orders(ASK_SECONDS, lambda line: None, host)
        reports, _ = ask_living(lambda peer: peer.ask(read_report, project, head, peer.node), orders, ASK_SECONDS)
        if find_newest([report.vote for report in reports.values()]).head.last > head.last:
            left.append(f"{cluster.local} has missed a revision, and catches up")
        steps = plan_project(goal, current, head, Observed(project, cluster, {node: report.facts for node, report in reports.items()}))
    else:
        steps = plan_here(project, cluster, host)
    if head.stage is not Stage.DONE:
        work = "a change is being taken back" if head.stage is Stage.RETURNING or goal is None else f"{goal.title} is under way"
        left.append(f"{work}, on {vote.promised.node}")
    # The services' own rows tell of a node that could not take over.
    left += (step.line if step.do is Do.WAIT else f"{step.line} (not done yet)" for step in steps if step.do is not Do.TIDY)
    if current is None:
        return Progress(failure=head.failure, left=left)
    return Progress(current.number, current.verb, current.time, head.failure, left)
