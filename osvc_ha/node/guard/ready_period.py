"""Makes agent 3 obey node.ready_period, on which the guard's times rest.

It gives each instance 5 s, at a start of the daemon and at a deploy, until the node's config changes (daemon/imon/main.go).
So a label is set for a moment.
"""

from __future__ import annotations

import logging
from contextlib import suppress

from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.agents.om import Om, read_node_files
from osvc_ha.agents.sockets import find_agent
from osvc_ha.cluster.fencing import is_failover
from osvc_ha.cluster.timers import READY_SECONDS, find_ready_period
from osvc_ha.planner.errors import HaError

LOG = logging.getLogger("osvc_ha.guard")
LABEL = "osvc_ha_reloading"
# An import of sixty services causes a few changes.
PAUSE_SECONDS = 5.0
NOTICE_SECONDS = 10.0
POLL_SECONDS = 0.2


def keep_ready_period(hosting: Hosting) -> None:
    """Work until the node process ends."""
    told: set[tuple[int, str]] = set()
    while not hosting.ended.wait(PAUSE_SECONDS):
        # Other tasks report an agent that does not answer.
        with suppress(HaError, OSError):
            instances = _list_instances(hosting)
            if instances - told and find_ready_period(read_node_files(hosting.host)) != READY_SECONDS:
                _change_config(hosting)
            told = instances


def _list_instances(hosting: Hosting) -> set[tuple[int, str]]:
    """Return when the daemon has made its socket, with the id of each failover service that has an instance here."""
    agent = find_agent()
    if agent.agent != "3":
        return set()
    started = agent.socket.stat().st_mtime_ns
    cluster = hosting.feed.read_settled()
    services = (service for service in cluster.objects.values() if is_failover(service) and cluster.local in service.instances)
    return {(started, service.config.get("DEFAULT", {}).get("id", service.path)) for service in services}


def _change_config(hosting: Hosting) -> None:
    def has_noticed() -> bool:
        cluster = hosting.feed.read()
        return LABEL in cluster.node(cluster.local).labels

    om = Om("3", "om", hosting.host)
    om.set_node({f"labels.{LABEL}": "ready_period"})
    try:
        hosting.host.wait(has_noticed, NOTICE_SECONDS, POLL_SECONDS)
    finally:
        om.unset_node(f"labels.{LABEL}")
    LOG.info("the agent has read node.ready_period anew")
