"""Tells agent 3 that a drain has stopped its failover services, as a process of its own.

The agent goes on expecting a drained instance to run (om3, daemon/nmon/crm_actions.go). When the node is unfrozen, it restarts each
resource that has `restart`, although the service runs on another node by then. It gives that up when it hears of a shutdown.
"""

from __future__ import annotations

import json
import sys
import uuid
from contextlib import suppress
from pathlib import Path

from osvc_ha.agents.feed import Feed
from osvc_ha.agents.monitors import at
from osvc_ha.agents.raw import short
from osvc_ha.agents.sockets import find_agent
from osvc_ha.host import Host
from osvc_ha.machine.http_client import ask
from osvc_ha.planner.errors import HaError

LOCK, LOG = Path("/run/osvc_ha/drained.lock"), Path("/run/osvc_ha/drained.log")
DRAIN_SECONDS, ASK_SECONDS, EVERY = 3600.0, 5.0, 0.3


def launch(host: Host) -> None:
    """Start that process, unless it runs. A stop never fails for it."""
    with suppress(HaError), host.lock(LOCK, 0):
        host.launch((sys.executable, "-I", "-m", __name__), LOG)


def _tell(feed: Feed) -> bool:
    """Return whether nothing is left to do. An instance has to be down first, or the agent would expect it again."""
    cluster, waiting = feed.read(), False
    instances = at(feed.status, "cluster", "node", cluster.local, "instance")
    for path, service in cluster.objects.items() if cluster.node(cluster.local).frozen else ():
        instance, expected = service.instances.get(cluster.local), at(instances, short(path), "monitor").get("local_expect")
        if instance and expected == "started" and service.topology != "flex" and service.orchestrate == "ha":
            waiting, session = True, str(uuid.uuid4())
            for state in ("shutting", "idle") if not instance.up and instance.state == "idle" else ():
                body = json.dumps({"state": state, "session_id": session}).encode()
                ask(str(find_agent().socket), "POST", f"/api/instance/path/{path}/progress", ASK_SECONDS, body)
    return not waiting


def _watch(host: Host) -> None:
    feed = Feed(host)

    def is_done() -> bool:
        with suppress(HaError):
            return _tell(feed)
        # An agent that has ended expects nothing any more. A busy one is asked again.
        return not find_agent().socket.exists()

    with suppress(HaError), host.lock(LOCK, ASK_SECONDS):
        host.wait(is_done, DRAIN_SECONDS, EVERY)


if __name__ == "__main__":
    _watch(Host())
