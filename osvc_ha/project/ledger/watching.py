"""The task of the node process that notices when a project needs work. A process of its own does that work, which may take hours."""

from __future__ import annotations

import logging
import threading
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass

from osvc_ha import PROGRAM
from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.cluster.projects import list_imported, list_projects
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.project.plan.head import Head, Stage
from osvc_ha.project.plan.observed import NodeFacts, Observed
from osvc_ha.project.plan.steps import Step, list_work, plan_project

from . import files
from .gate import COMMAND

LOG = logging.getLogger("osvc_ha.projects")
# After a change, the agent's own starts get the CPU first.
PAUSE_SECONDS = 3.0
# Only its files tell that a command of this node has died.
IDLE_SECONDS = 7.0
FIRST_RETRY_SECONDS = 15.0
LONGEST_RETRY_SECONDS = 600.0
ELSEWHERE_SECONDS = 60.0


def plan_here(project: str, cluster: Cluster, host: Host) -> list[Step]:
    """Return the steps that this node sees without a question to another one, or to its engine."""
    head = files.read_vote(project, host).head
    if not head.last:
        return []
    observed = Observed(project, cluster, {cluster.local: NodeFacts(files.read_prepared(project, host))})
    goal, current = (files.read_revision(project, name, host) if name else None for name in (head.goal, head.current))
    return plan_project(goal, current, head, observed)


def needs_work(project: str, cluster: Cluster, host: Host) -> bool:
    """Should this node look at a project with the others?"""
    head = files.read_vote(project, host).head
    if not head.last:
        # It is of an earlier release, or this node is new.
        return bool(list_imported(project, cluster))
    if files.is_writing(project, host):
        return False
    if head.stage is not Stage.DONE or {*head.absent} & {*cluster.alive()} or {*head.absent} - cluster.nodes.keys():
        return True
    return bool(list_work(plan_here(project, cluster, host)))


@dataclass
class _Attempts:
    """Remembers the work on one project. due: by Host.monotonic. known: the nodes that were up when it last began.

    head: as it was then. Its age would not do: each failing try of another node renews that, and would end the pause of this one.
    is_elsewhere: a command of another living node was at work.
    """

    pid: int = 0
    due: float = 0.0
    pause: float = FIRST_RETRY_SECONDS
    known: Collection[str] = ()
    head: Head | None = None
    is_elsewhere: bool = False


class Watcher:
    """Looks at the projects when the cluster changes, or this node's copy of a head."""

    def __init__(self, hosting: Hosting) -> None:
        self._hosting = hosting
        self._host = hosting.host
        self._attempts: dict[str, _Attempts] = {}

    def run(self) -> None:
        """Work until the node process ends."""
        changed = threading.Event()
        ended = self._hosting.ended
        ended.then(changed.set)
        is_open = True
        with self._hosting.feed.waking(changed.set, lambda cluster: (cluster.objects, cluster.alive())):
            while not ended.wait(PAUSE_SECONDS):
                if is_open or changed.is_set() or any(map(self._has_new_head, files.list_known(self._host))):
                    changed.clear()
                    is_open = self._check_projects()
                changed.wait(IDLE_SECONDS)

    def _has_new_head(self, project: str) -> bool:
        with suppress(HaError):
            vote = files.read_vote(project, self._host)
            attempts = self._attempts.get(project)
            return attempts is None or attempts.head != vote.head or vote.head.stage is not Stage.DONE
        return False

    def _check_projects(self) -> bool:
        """Begin the work that is due. Return whether anything has to be looked at again."""
        try:
            cluster = self._hosting.feed.read_settled()
        except HaError:
            return True
        projects = sorted({*files.list_known(self._host), *list_projects(cluster)})
        return any([self._check_project(project, cluster) for project in projects])

    def _check_project(self, project: str, cluster: Cluster) -> bool:
        host = self._host
        attempts = self._attempts.setdefault(project, _Attempts())
        if attempts.pid and host.alive(attempts.pid):
            return True
        # A node that comes or returns may know a later head, or lack this one.
        has_new_peer = bool({*cluster.alive()} - {*attempts.known})
        has_lost_peer = bool({*attempts.known} - {*cluster.alive()})
        attempts.known = [node for node in attempts.known if node in cluster.alive()]
        try:
            vote = files.read_vote(project, host)
            head = vote.head
            writer = vote.promised.node
            is_elsewhere = vote.head.stage is not Stage.DONE and writer != cluster.local and writer in cluster.alive()
            is_needed = has_new_peer or needs_work(project, cluster, host)
        except HaError:
            head = None
            is_elsewhere = False
            is_needed = True
        if not is_needed or has_new_peer or has_lost_peer or head != attempts.head:
            attempts.pause = FIRST_RETRY_SECONDS
        if has_lost_peer or head != attempts.head or attempts.is_elsewhere != is_elsewhere:
            # The writer's own node notices its death first, unless it has died before that node had the head.
            attempts.due = host.monotonic() + (ELSEWHERE_SECONDS if is_elsewhere else 0.0)
        attempts.head = head
        attempts.is_elsewhere = is_elsewhere
        if not is_needed:
            attempts.due = 0.0
            return False
        if cluster.has_majority() and not cluster.node(cluster.local).held and (has_new_peer or host.monotonic() >= attempts.due):
            LOG.info("%s: catching up; see %s", project, files.locate_log(project))
            attempts.pid = host.launch([PROGRAM, COMMAND, project], files.locate_log(project))
            attempts.known = cluster.alive()
            attempts.due = host.monotonic() + attempts.pause
            attempts.pause = min(2 * attempts.pause, LONGEST_RETRY_SECONDS)
        return True
