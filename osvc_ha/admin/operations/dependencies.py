"""Waits for a container of another service, on whichever node it runs. Each wait ends, and none fails the start."""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

from osvc_ha.agents.engines import open_engine
from osvc_ha.cluster.conventions import STARTED_FILE, locate_application
from osvc_ha.cluster.one_shots import list_resting
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import ssh
from osvc_ha.machine.engine.values import DOCKER, ContainerDetails, parse_inspection
from osvc_ha.planner.errors import HaError

# The conditions of `depends_on`.
STARTED = "started"
HEALTHY = "healthy"
COMPLETED = "completed"
EVERY = 0.5
ASK_SECONDS = 5.0
# The container's own retries usually end the wait sooner.
HEALTH_SECONDS = 600.0
# The states of a wait. BUSY: the container runs, and is on its way.
MET = "is ready"
BUSY = "is not ready yet"
ABSENT = "does not run"
HOPELESS = "cannot run now"


class Dependency(NamedTuple):
    """Names a container by its service and its name in the engine."""

    path: str
    container: str
    condition: str


def await_container(dependency: Dependency, seconds: float, read: Callable[[], Cluster], host: Host) -> str:
    """Return what is lacking at the end of the wait; "" if nothing is. seconds: for which the container may be absent."""
    began = host.monotonic()
    while True:
        state = ABSENT
        with suppress(HaError, ValueError):
            state = _examine_dependency(dependency, read(), host)
        if state == MET:
            return ""
        limit = HEALTH_SECONDS if state == BUSY else seconds
        if state == HOPELESS or host.monotonic() - began >= limit:
            return f"{dependency.container} of {dependency.path} {state}"
        host.sleep(EVERY)


def _examine_dependency(dependency: Dependency, cluster: Cluster, host: Host) -> str:
    service = cluster.objects.get(dependency.path)
    if service is None:
        # The agents forget a service whose nodes are all lost.
        return HOPELESS
    if dependency.container in list_resting(service).values():
        # A job that has finished, or that has a schedule, does not run at its service's start.
        return HOPELESS if dependency.condition == HEALTHY else MET
    scope = [node for node in service.scope if node in cluster.alive() and (service.topology != "flex" or node == cluster.local)]
    if not scope:
        return HOPELESS
    nodes = [node for node in scope if cluster.runs(service.path, node)]
    if not nodes:
        has_failed = any(instance.state.endswith("failed") for instance in service.instances.values())
        return HOPELESS if has_failed and not cluster.standbys(service.path) else ABSENT
    # The container may be ready long before its service, which may even wait for the caller.
    container, is_started = _read_state(dependency, nodes[0], cluster, host)
    return MET if is_started and dependency.condition != HEALTHY else _judge_state(container, dependency.condition)


def _read_state(dependency: Dependency, node: str, cluster: Cluster, host: Host) -> tuple[ContainerDetails | None, bool]:
    """Return the container, and whether all containers of its service have been started. One that has ended may be gone by then."""
    mark = f"{locate_application(dependency.path)}/{STARTED_FILE}"
    engine = open_engine(DOCKER, host)
    if node == cluster.local:
        return engine.find_container(dependency.container), os.path.exists(mark)
    # No request: a failover waits for this, and that node may have another release.
    argv = ["sh", "-c", '"$@"; test -e "$0"', mark, *engine.spell_inspection(dependency.container)]
    done = host.run(ssh.spell_command(node, argv), ASK_SECONDS)
    return parse_inspection(done.out), done.code == 0


def _judge_state(container: ContainerDetails | None, condition: str) -> str:
    if container is None:
        return ABSENT
    if not container.is_running:
        return MET if condition != HEALTHY and container.has_succeeded else ABSENT
    health = container.health or "healthy"
    if condition == STARTED or (condition == HEALTHY and health == "healthy"):
        return MET
    # An unhealthy container is restarted, so it counts like one that is absent.
    return ABSENT if health == "unhealthy" else BUSY
