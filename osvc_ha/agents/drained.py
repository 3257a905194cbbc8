"""Tells agent 3 that a drain has stopped its failover services, as a job of the node process.

The agent goes on expecting a drained instance to run (om3, daemon/nmon/crm_actions.go). When the node is unfrozen, it restarts each
resource that has `restart`, although the service runs on another node by then. It gives that up when it hears of a shutdown.
"""

from __future__ import annotations

import json
import uuid
from contextlib import suppress

from osvc_ha.agents.feed import Feed
from osvc_ha.agents.jobs.files import Job, begin_job
from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.agents.jobs.process import LOG_FILE
from osvc_ha.agents.monitors import at
from osvc_ha.agents.raw import short
from osvc_ha.agents.sockets import find_agent
from osvc_ha.host import Host
from osvc_ha.machine.http_client import ask
from osvc_ha.planner.errors import HaError

JOB = "drain"
DRAIN_SECONDS = 3600.0
ASK_SECONDS = 5.0
EVERY = 0.3


def begin_telling(host: Host) -> None:
    """Give the node process that job. A stop never fails for it."""
    with suppress(HaError):
        begin_job(JOB, Job(JOB, str(LOG_FILE), {}), host)


def run_job(job: Job, hosting: Hosting) -> None:
    """Tell the agent of each instance that goes down, until the drain is over."""
    feed = Feed(hosting.host)
    while not hosting.ended.is_set():
        if hosting.host.monotonic() > job.given_at + DRAIN_SECONDS or _try_telling(feed):
            hosting.ended.set()
        hosting.ended.wait(EVERY)


def _try_telling(feed: Feed) -> bool:
    """An agent that has ended expects nothing any more. A busy one is asked again."""
    with suppress(HaError):
        return _tell_agent(feed)
    with suppress(HaError):
        return not find_agent().socket.exists()
    return True


def _tell_agent(feed: Feed) -> bool:
    """Return whether nothing is left to do. An instance has to be down first, or the agent would expect it again."""
    cluster = feed.read()
    waiting = False
    instances = at(feed.status, "cluster", "node", cluster.local, "instance")
    for path, service in cluster.objects.items() if cluster.node(cluster.local).frozen else ():
        instance = service.instances.get(cluster.local)
        expected = at(instances, short(path), "monitor").get("local_expect")
        if instance and expected == "started" and service.topology != "flex" and service.orchestrate == "ha":
            waiting = True
            session = str(uuid.uuid4())
            for state in ("shutting", "idle") if not instance.up and instance.state == "idle" else ():
                body = json.dumps({"state": state, "session_id": session}).encode()
                ask(str(find_agent().socket), "POST", f"/api/instance/path/{path}/progress", ASK_SECONDS, body)
    return not waiting
