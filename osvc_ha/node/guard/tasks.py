"""The guard as work of the node process."""

from __future__ import annotations

from osvc_ha.host import Host
from osvc_ha.machine.reboots import Watchdog
from osvc_ha.node.feed import NodeFeed
from osvc_ha.node.follower.probes import ANSWERS
from osvc_ha.node.guard.mending import Mending
from osvc_ha.node.guard.ready_period import keep_ready_period
from osvc_ha.node.guard.state import State
from osvc_ha.node.guard.watch import Watch
from osvc_ha.node.workers import Work


def list_guard_work(feed: NodeFeed, host: Host) -> dict[str, Work]:
    """Return its threads by name. What they know, and the watchdog's device, outlive a thread that fails."""
    state = State(feed.engine, host)
    watchdog = Watchdog(host)
    return {
        "guard": lambda hosting: Watch(state, ANSWERS, watchdog, hosting).run(),
        "guard's mending": lambda hosting: Mending(state, feed.read_even_unsettled, hosting).run(),
        "ready period": keep_ready_period,
    }
