"""Reports what a follower saw: in a file for its resource and commands, and directly to the agent."""

from __future__ import annotations

import logging
import os
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path

from osvc_ha.agents.push import Push, pushing
from osvc_ha.agents.siblings import list_resources
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.output import clean
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.last_check import Seen, render_seen, troubles
from osvc_ha.planner.reconcile import Health
from osvc_ha.planner.types import Status

LOG = logging.getLogger("osvc_ha.follower.report")


class Teller:
    """Reports after each check. A failure is logged once, and does not affect the follower.

    directory: contains ``watch.json``. service: the service whose resource the follower is, or "".
    Enter the context only when no other follower uses the directory.
    """

    def __init__(self, directory: Path, service: str, host: Host) -> None:
        self._file = directory / "watch.json"
        self._service = service
        self._host = host
        self._open = ExitStack()
        self._push: Push | None = None

    def __enter__(self) -> Teller:
        self._write(Seen(pid=os.getpid()))
        if self._service:
            self._push = self._open.enter_context(pushing(self._host))
        return self

    def __exit__(self, *_: object) -> None:
        self._open.close()

    def tell(self, problem: str, systems: Mapping[str, Health], cluster: Cluster | None) -> None:
        """Report one check."""
        systems = {name: health.through(clean) for name, health in systems.items()}
        seen = Seen(os.getpid(), self._host.now(), clean(problem), systems)
        self._write(seen)
        found = cluster.objects.get(self._service) if cluster is not None else None
        if found is None or self._push is None or problem:
            return
        healths = {**systems, "follow": Health(Status.UP, troubles(seen))}
        resources = {rid: healths[name] for rid, name in list_resources(found.config).items() if name in healths}
        if resources:
            self._push(self._service, resources)

    def _write(self, seen: Seen) -> None:
        try:
            self._host.replace(self._file, render_seen(seen))
        except ApplyError as error:
            LOG.warning("%s", error)
