"""The task that keeps logs from filling a disk: our own, those of the servers that we start, and those of the services' containers.

A container gets no option for that. Docker refuses `max-size` beside most drivers, and a changed option would restart the container.
"""

from __future__ import annotations

import logging
import math
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path

from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.agents.siblings import list_resources
from osvc_ha.cluster.containers import containers_in, owner_of
from osvc_ha.cluster.our_resources import read_config
from osvc_ha.cluster.types import Cluster
from osvc_ha.machine import logs
from osvc_ha.machine.engine.values import DOCKER
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.registry import load_system

LOG = logging.getLogger("osvc_ha.node")
EVERY_SECONDS = 5.0
LISTING_SECONDS = 30.0
RUN = Path("/run/osvc_ha")
IN_RUN = ("*/*.log", "*/log", "*/*/log")
# Bytes. /run is memory.
LONG_IN_RUN = 2**20
LONG_IN_ENGINE = 100 * 2**20
STORE_PREFIX = "osvc_ha."


def limit_logs(hosting: Hosting) -> None:
    """Check the logs until the node process ends. Each new failure is logged once."""
    host = hosting.host
    listed_at = -math.inf
    limits: dict[Path, int] = {}
    failures: dict[Path, str] = {}

    def attempt(log: Path, cut: Callable[[], None]) -> None:
        try:
            cut()
        except HaError as error:
            if failures.get(log) != str(error):
                LOG.warning("%s", error)
            failures[log] = str(error)

    while not hosting.ended.wait(EVERY_SECONDS):
        cluster = hosting.feed.last_settled
        if host.monotonic() - listed_at >= LISTING_SECONDS:
            limits = dict.fromkeys(list_server_logs(cluster) if cluster else (), logs.LONG)
            limits.update((log, LONG_IN_RUN) for pattern in IN_RUN for log in RUN.glob(pattern))
            listed_at = host.monotonic()
        for log, limit in limits.items():
            if logs.is_long(log, limit):
                attempt(log, partial(logs.shorten, log, host, limit))
        for name in list_own_containers(cluster) if cluster else ():
            container = hosting.feed.engine.find_container(DOCKER, name)
            if container and container.log_file and not container.has_log_limit:
                log = Path(container.log_file)
                attempt(log, partial(logs.free_old_lines, log, LONG_IN_ENGINE, host))


def list_server_logs(cluster: Cluster) -> list[Path]:
    """Return the logs that the systems of this node's services name."""
    found: list[Path] = []
    for service in cluster.objects_here().values():
        for system in map(load_system, set(list_resources(service.config).values())):
            # The resource's own status names a wrong keyword.
            with suppress(HaError):
                found += system.reporting.logs(read_config(system, service)) if system.reporting.logs else ()
    return found


def list_own_containers(cluster: Cluster) -> Iterator[str]:
    """Yield the names of the containers of stores, and of services that have a resource of osvc_ha."""
    for container in containers_in(cluster.containers):
        service = cluster.objects.get(owner_of(container, {}))
        if container.name.startswith(STORE_PREFIX) or (service and list_resources(service.config)):
            yield container.name
