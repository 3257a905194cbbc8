"""What a follower does when a server of its node has died: it has the system's other members asked to replace it, and wakes the loop.

Theory.

1. *A death is no guess.* The servers' own time-outs tell a dead server from a slow one, and take seconds. The kernel of this node knows at
   once. So the others are asked at once (Verb.TAKEOVER), and decide as they always do.
2. *Nobody waits for anybody.* The loop may be in the middle of a check that waits for the dead server, so a takeover reads the cluster
   itself, in a thread of its own. The plans of FOLLOW leave a group alone that fails over.
3. *The plan decides, also against asking.* It gets the cluster as it is now: while OpenSVC stops the instance, its own handover counts.
4. *A crash loop is left to the usual rules:* the servers' own, or the agent's. What has killed a server twice would kill the next one, too.
   This is decided here, because only this process remembers the first time. A new follower begins anew.
5. *A server that is missing at the first check may have died before the follower was there,* so it is a death, too. Its plan tells.
6. *The loop checks after the takeover,* or half a second later. Its check tells OpenSVC, which starts the server again. That needs CPU, and
   clients wait for the takeover.
"""

from __future__ import annotations

import logging
import math
import threading
import time
from collections.abc import Callable, Collection
from dataclasses import replace
from typing import Any

from osvc_ha.cluster.addresses import remembering
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.deaths import Deaths
from osvc_ha.machine.threads import Thread
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.types import Followed, Step, Verb

LOG = logging.getLogger("osvc_ha.follower.takeover")
WAKE_AFTER = 0.5
Replaced = Callable[[str, float], None]


class Takeovers:
    """Watches the servers that the loop sees, and runs a TAKEOVER for each that dies. One at a time.

    read: reads the cluster, for this object alone. wake: makes the loop check.
    replaced: called after a leader's takeover, with the system's name and the time at which the leader was lost.
    """

    def __init__(self, read: Callable[[], Cluster], host: Host, wake: Callable[[], None], replaced: Replaced = lambda *_: None) -> None:
        self._replaced = replaced
        self._read = read
        self._host = host
        self._wake = wake
        self._deaths = Deaths(self._note_death, host)
        self._followed: dict[str, Followed] = {}
        self._seen: dict[str, tuple[Cluster, Any]] = {}
        self._cluster: Cluster | None = None
        self._running = threading.Lock()
        # When a system's takeover after a death last asked for anything.
        self._asked: dict[str, float] = {}

    def __enter__(self) -> Takeovers:
        self._deaths.__enter__()
        return self

    def __exit__(self, *_: object) -> None:
        self._deaths.__exit__()

    def look(self, resource: Followed, cluster: Cluster, actual: Any, began: float) -> None:
        """Take over what the loop has seen of a system. began: when it began to check (time.monotonic)."""
        name = resource.system.name
        system = resource.system
        first = name not in self._followed
        self._cluster = cluster
        self._followed[name] = resource
        if system.failover.servers is None:
            return
        pids = system.failover.servers(actual)
        self._seen[name] = cluster, actual
        if not self._deaths.watch(name, pids, began):
            self._wake()
        if first and system.failover.takes_over and not (pids and all(pids)):
            self._begin_takeover(resource, "a server does not run at the follower's first check")

    def run(self, resource: Followed, why: str, lost: Collection[str] = ()) -> bool:
        """Run one TAKEOVER now, and log in one line what was asked, or why nothing was. Returns True when anything was asked.

        May be called from any thread, after the loop's first check. lost: nodes that have died, although OpenSVC may not know it yet. For
        the plan they are not alive, and they are not asked anything.
        """
        steps: list[Step] = []
        reasons: tuple[str, ...] = ()
        trouble = ""
        before = self._seen.get(resource.system.name)
        group = resource.system.failover.neighbours
        with self._running:
            began = time.monotonic()
            try:
                reasons = reconcile(
                    resource.system, resource.config, self._read_cluster(lost), Verb.TAKEOVER, self._host, steps.append
                ).notes
            except HaError as error:
                trouble = f"; {error}"
        asked = [step.line for step in steps if not step.theirs]
        said = asked or ["nothing is asked", *(step.why for step in steps), *reasons]
        line = " ".join(f"{resource.system.name}: {why}; {'; '.join(said)}{trouble}".split())
        LOG.log(logging.WARNING if trouble else logging.INFO, "%s (%.2f s)", line, time.monotonic() - began)
        if asked and group and before and group.head(resource.config, *before) in (before[0].local, *lost):
            self._replaced(resource.system.name, began - (resource.config.node_silence if lost else 0.0))
        return bool(asked)

    def _note_death(self, name: str, pid: int) -> None:
        self._begin_takeover(self._followed[name], f"process {pid} has ended")

    def _begin_takeover(self, resource: Followed, why: str) -> None:
        # No daemon thread: the process ends after it.
        Thread(target=self._replace_server, args=(resource, why), name=f"takeover {resource.system.name}").start()

    def _replace_server(self, resource: Followed, why: str) -> None:
        soon = threading.Timer(WAKE_AFTER, self._wake)
        soon.start()
        try:
            name = resource.system.name
            now = time.monotonic()
            pause = resource.system.failover.takeover_pause(resource.config)
            if not resource.system.failover.takes_over:
                LOG.info("%s: %s", name, why)
            elif now - self._asked.get(name, -math.inf) < pause:
                LOG.warning("%s: %s, the second within %g s; nothing is asked, the usual rules apply", name, why, pause)
            elif self.run(resource, why):
                self._asked[name] = now
        finally:
            soon.cancel()
            self._wake()

    def _read_cluster(self, lost: Collection[str]) -> Cluster:
        """Return the cluster now. While the agent does not answer, the one of the loop's last check."""
        last = self._cluster
        assert last is not None, "the loop has not checked yet"
        try:
            found = remembering(self._read(), {name: node.labels for name, node in last.nodes.items()})
            found = replace(found, containers=last.containers, resolved=last.resolved)
        except HaError as error:
            LOG.warning("%s; the cluster of the last check is used", error)
            found = last
        gone = {name: replace(found.node(name), alive=False, silent=True) for name in lost}
        return replace(found, nodes={**found.nodes, **gone})
