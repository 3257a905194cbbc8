"""What a node process does once for all of its followers: it probes the other nodes, watches servers, and keeps the ports closed."""

from __future__ import annotations

import logging
import threading
from contextlib import suppress
from functools import partial

from osvc_ha.agents.jobs.hosting import Hosting, Wake
from osvc_ha.node.follower.firewall import CHECK_SECONDS, Firewall, select_inputs
from osvc_ha.node.follower.probes import Surveyor
from osvc_ha.node.follower.unfollowed import Unfollowed
from osvc_ha.node.retrying import retry_failures
from osvc_ha.node.workers import Work
from osvc_ha.planner.errors import ApplyError, HaError

LOG = logging.getLogger("osvc_ha.node")
FIREWALL_RETRY = 3.0
NEIGHBOURS_PAUSE = 0.5
NEIGHBOURS_RESYNC = 60.0


def list_shared_work(wake_followers: Wake) -> dict[str, Work]:
    """Return the work by its name."""
    return {"neighbours": partial(_watch_neighbours, wake_followers), "firewall": _keep_firewall, "retries": retry_failures}


def _watch_neighbours(wake_followers: Wake, hosting: Hosting) -> None:
    """Probe the other nodes, and watch the servers that no follower follows."""
    changed = threading.Event()
    surveyor = Surveyor(wake_followers, hosting.host)
    unfollowed = Unfollowed(hosting.host)
    hosting.ended.then(changed.set)
    try:
        with hosting.feed.waking(changed.set):
            while not hosting.ended.is_set():
                changed.clear()
                with suppress(HaError):
                    cluster = hosting.feed.read_recent()
                    surveyor.follow(cluster)
                    unfollowed.follow(cluster)
                hosting.ended.wait(NEIGHBOURS_PAUSE)
                changed.wait(NEIGHBOURS_RESYNC)
    finally:
        surveyor.stop()
        unfollowed.stop()


def _keep_firewall(hosting: Hosting) -> None:
    """Keep the closed ports right. Each new failure is logged once."""
    changed = threading.Event()
    firewall = Firewall(hosting.host)
    failure = None
    hosting.ended.then(changed.set)
    with hosting.feed.waking(changed.set, select_inputs):
        while not hosting.ended.is_set():
            changed.clear()
            try:
                firewall.follow(hosting.feed.read_settled())
                failure = None
            except HaError as error:
                # Other tasks report an agent that does not answer.
                if isinstance(error, ApplyError) and str(error) != failure:
                    LOG.warning("the firewall rules stay as they are: %s", error)
                failure = str(error)
            changed.wait(FIREWALL_RETRY if failure else CHECK_SECONDS)
