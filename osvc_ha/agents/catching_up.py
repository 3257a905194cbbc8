"""Keeps a resource from warning about what its follower is about to do.

The agents restart a resource that warns, and evaluate it again. While services change, each of these would find the next difference.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Any

from osvc_ha.cluster.types import Cluster, short_name
from osvc_ha.host import Host
from osvc_ha.machine.wakeups import poke
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.last_check import parse_seen
from osvc_ha.planner.reconcile import Health
from osvc_ha.planner.types import Follows, Status, System, Verb

DIRECTORY = Path("/run/osvc_ha")
# Twice the usual resync. A follower whose last check is older is not about to do anything.
RECENT_SECONDS = 120.0


def excuse_difference(system: System[Any, Any, Any], config: Any, service: str, cluster: Cluster, actual: Any, host: Host) -> Health | None:
    """Return the status up, if the follower does all that is left, and its last check has converged. That follower is woken."""
    if system.follows is not Follows.EVERYTHING:
        return None
    with suppress(HaError):
        folder = DIRECTORY / short_name(service)
        seen = parse_seen(host.read(folder / "watch.json"))
        last = seen.systems.get(system.name)
        is_working = not seen.problem and host.now() - seen.looked_at < RECENT_SECONDS and host.alive(seen.pid)
        if last is None or last.status is not Status.UP or not is_working:
            return None
        desired = system.desired(config, cluster, Verb.START)
        steps = system.plan(actual, desired)
        followed = system.plan(actual, system.desired(config, cluster, Verb.FOLLOW))
        if [step.line for step in steps] == [step.line for step in followed] and not any(step.theirs for step in steps):
            poke(folder / "watch.sock")
            return Health(Status.UP, last.lines, (*system.reporting.facts(actual, desired), ("catching up", steps[0].why)))
    return None
