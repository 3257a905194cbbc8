"""Tells this node's agent what to do about a failed instance. None of this freezes or thaws anything.

`om SERVICE clear` would clear all nodes, and a start by `om` would leave its servers as children of the node process.
"""

from __future__ import annotations

import json
import uuid
from collections.abc import Mapping
from pathlib import Path
from urllib.parse import quote, unquote

from osvc_ha.agents import raw, rest
from osvc_ha.agents.jobs.process import DIRECTORY
from osvc_ha.agents.om_calls import attempt_om, run_om
from osvc_ha.agents.sockets import find_agent, local_name
from osvc_ha.cluster.agent_words import list_words, spell_words
from osvc_ha.cluster.retries import START_FAILED, STOP_FAILED
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.http_client import ask
from osvc_ha.planner.errors import ApplyError

ORDER_SECONDS = 60.0
# Longer than the time-outs of our resources' stops together.
STOP_SECONDS = 600.0
# With this origin an action neither freezes the instance nor reports its progress. A freeze that we undo could be a person's by then.
ORIGINS = {"2.1": "daemon", "3": "daemon/monitor"}
# Has a file for each instance that is giving way.
STOPPING = DIRECTORY / "giving-way"
# Agent 3 warns if the states of one action come from two sessions.
SESSION = str(uuid.uuid4())


def clear_failure(path: str, host: Host) -> None:
    """Make this node's instance a candidate for a start again."""
    agent, socket = find_agent()
    if agent == "2.1":
        raw.ask(host, socket, "object_clear", {"path": raw.short(path)}, "POST")
    else:
        _post(socket, f"/api/node/name/{local_name()}/instance/path/{quote(path)}/clear")


def order_local_start(path: str, host: Host) -> None:
    """Have the daemon start what is down in this node's instance, and do not wait for that."""
    agent, socket = find_agent()
    if agent == "2.1":
        raw.ask(host, socket, "object_action", {"path": raw.short(path), "action": "start", "sync": False}, "POST")
    else:
        _post(socket, f"/api/node/name/{local_name()}/instance/path/{quote(path)}/action/start")


def abort_order(path: str, host: Host) -> None:
    """End the order that the agents hold for a service."""
    run_om((raw.short(path), "abort"), host, ORDER_SECONDS)


def refresh_status(path: str, host: Host) -> None:
    """Have the agent check this node's instance, and wait for that."""
    words = list_words(find_agent().agent, "instance_status", path=path)
    # Its exit code may be the instance's status.
    attempt_om(words, host, ORDER_SECONDS)


def give_way(path: str, host: Host) -> None:
    """Stop this node's instance and leave it as "start failed", as the agents' own `monitor_action = switch` does."""
    agent = find_agent().agent
    mark = STOPPING / quote(path, safe="")
    state = STOP_FAILED
    host.replace(mark, "")
    try:
        _set_state(path, "stopping", host)
        stop = list_words(agent, "stop_instance", path=path)
        done = attempt_om((f"OSVC_ACTION_ORIGIN={ORIGINS[agent]}", "om", *stop), host, STOP_SECONDS, program="env")
        if done.code:
            raise ApplyError(f"{spell_words(stop)}: {done.words}")
        state = START_FAILED
    finally:
        _set_state(path, state, host)
        host.remove(mark)


def end_interrupted_stops(cluster: Cluster, host: Host) -> None:
    """Call each stop failed that an earlier node process has begun. The agent would show "stopping" for ever."""
    for name in host.names(STOPPING):
        service = cluster.objects.get(unquote(name))
        instance = service.instances.get(cluster.local) if service else None
        if instance and instance.state == "stopping":
            _set_state(unquote(name), STOP_FAILED, host)
        host.remove(STOPPING / name)


def _set_state(path: str, state: str, host: Host) -> None:
    """With "stopping" the agent also ends its restarts of the instance's resources."""
    agent, socket = find_agent()
    if agent == "2.1":
        raw.ask(host, socket, "object_monitor", {"path": raw.short(path), "status": state, "local_expect": "unset"}, "POST")
    else:
        _post(socket, f"/api/instance/path/{quote(path)}/progress", {"state": state, "session_id": SESSION})


def _post(socket: Path, route: str, document: Mapping[str, str] | None = None) -> None:
    """The agent closes the connection without reading a body that it does not need."""
    status, body = ask(str(socket), "POST", route, rest.SECONDS, json.dumps(document).encode() if document else None)
    if status != 200:
        raise ApplyError(f"agent 3 POST {route}: HTTP {status}: {body.strip()}")
