"""Checks a running application in the node process, and tells the agent when the result differs from what it shows.

So the agent's own schedule can be ten minutes. Each of its checks costs processes on all nodes, also on the standbys.
"""

from __future__ import annotations

import random
import threading
from contextlib import suppress

from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.agents.push import push
from osvc_ha.cluster.our_resources import is_of
from osvc_ha.machine.output import clean
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.reconcile import status
from osvc_ha.planner.types import Status, System
from osvc_ha.systems.application.config import Config
from osvc_ha.systems.application.state import Actual, Desired

EVERY_SECONDS = 60.0
UNWELL_SECONDS = 10.0
Verdict = tuple[Status, tuple[str, ...]]
WELL: Verdict = Status.UP, ()


class Review:
    """Checks one application once a minute, more often while it is not well, and after ``wake``."""

    def __init__(self, system: System[Config, Actual, Desired], config: Config, hosting: Hosting) -> None:
        self._system = system
        self._config = config
        self._hosting = hosting
        self._woken = threading.Event()
        self._is_ended = False
        # What the agent was told last; None while it has to be told again.
        self._told: Verdict | None = WELL

    def wake(self) -> None:
        """Check now."""
        self._woken.set()

    def end(self) -> None:
        """Make ``run`` return."""
        self._is_ended = True
        self._woken.set()

    def run(self) -> None:
        """Check until ``end``. The first pause is random, because the applications of a node begin together."""
        pause = random.uniform(UNWELL_SECONDS, EVERY_SECONDS)
        while True:
            self._woken.wait(pause)
            self._woken.clear()
            if self._is_ended:
                return
            told = self._told
            self._told = None
            with suppress(HaError):
                self._told = self._tell_agent(told)
            pause = EVERY_SECONDS if self._told == WELL else UNWELL_SECONDS

    def _tell_agent(self, told: Verdict | None) -> Verdict | None:
        cluster = self._hosting.feed.read_recent()
        path = self._config.path
        host = self._hosting.host
        service = cluster.object(path)
        instance = service.instances.get(cluster.local)
        # The agent evaluates at the end of its own action.
        if instance is None or instance.state != "idle":
            return None
        health = status(self._system, self._config, cluster, host).through(clean)
        verdict = health.status, health.lines
        # The agent may have seen a fault between two of our checks.
        if (verdict != told or (verdict == WELL and instance.overall == "warn")) and not self._is_ended:
            push(host, path, {rid: health for rid, keys in service.config.items() if is_of("application", keys)})
        return verdict
