"""Keeps this node ready for the applications that run elsewhere: with their networks and files.

A boot empties /run, a prune removes unused networks, and a binding changes the files. Each start still checks all of it.
"""

from __future__ import annotations

import logging
import threading

from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.cluster.containers import RESOURCE_PREFIX, is_on, name_container
from osvc_ha.cluster.our_resources import is_of, read_config
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.reconcile import look, reconcile
from osvc_ha.planner.types import System, Verb
from osvc_ha.systems.application.config import NONE, Config
from osvc_ha.systems.application.state import Actual, Desired

from . import logins
from .stops import remove_stopped_container

LOG = logging.getLogger("osvc_ha.application.standby")
# After a change, the agent's own starts get the CPU first.
PAUSE_SECONDS = 5.0
AGAIN_SECONDS = 60.0
RESYNC_SECONDS = 600.0


def is_standby(service: Object, cluster: Cluster) -> bool:
    """Does an application run on another node, while its instance here is provisioned and at rest?"""
    instance = service.instances.get(cluster.local)
    if instance is None or instance.up or instance.state != "idle" or not instance.provisioned or instance.ordered or instance.removing:
        return False
    return bool(cluster.staying(service.path)) and any(is_of("application", keys) for keys in service.config.values())


class Standbys:
    """Prepares each standby instance once, and again when its config has changed, or a network has gone."""

    def __init__(self, system: System[Config, Actual, Desired], hosting: Hosting) -> None:
        self._system = system
        self._hosting = hosting
        self._host = hosting.host
        # Path -> what it was prepared for, and when it is due again (Host.monotonic).
        self._prepared: dict[str, tuple[object, float]] = {}
        self._failures: dict[str, str] = {}

    def run(self) -> None:
        """Work until the node process ends."""
        changed = threading.Event()
        ended = self._hosting.ended
        ended.then(changed.set)
        with self._hosting.feed.waking(changed.set, lambda cluster: (cluster.objects, self._hosting.feed.engine.losses)):
            while not ended.wait(PAUSE_SECONDS):
                changed.clear()
                self._prepare_all()
                changed.wait(AGAIN_SECONDS)

    def _prepare_all(self) -> None:
        try:
            cluster = self._hosting.feed.read_settled()
        except HaError:
            return
        standbys = {path: service for path, service in cluster.objects.items() if is_standby(service, cluster)}
        self._prepared = {path: known for path, known in self._prepared.items() if path in standbys}
        for path, service in standbys.items():
            inputs = service.config, self._hosting.feed.engine.losses
            before, due = self._prepared.get(path, (None, 0.0))
            if (inputs != before or self._host.monotonic() >= due) and not self._hosting.ended.is_set():
                self._prepared[path] = inputs, self._host.monotonic() + self._try_to_prepare(path)

    def _try_to_prepare(self, path: str) -> float:
        """Return the seconds until the next attempt. Each new failure is logged once."""
        try:
            self._prepare(path)
        except HaError as error:
            if self._failures.get(path) != str(error):
                LOG.warning("%s: this node is not ready for a failover: %s", path, error)
            self._failures[path] = str(error)
            return AGAIN_SECONDS
        self._failures.pop(path, None)
        return RESYNC_SECONDS

    def _prepare(self, path: str) -> None:
        with self._hosting.take_turn(path):
            # A start or a purge may have begun since the last reading.
            cluster = self._hosting.feed.read_recent()
            service = cluster.objects.get(path)
            if service is None or not is_standby(service, cluster):
                return
            config = read_config(self._system, service)
            self._remove_leftovers(service, config)
            steps = look(self._system, config, cluster, Verb.PROVISION, self._host).steps
            # Only the node that runs the application changes its logins.
            if steps and not any(step.do in logins.DO for step in steps):
                reconcile(self._system, config, cluster, Verb.PROVISION, self._host)
                LOG.info("%s: this node is ready for a failover", path)

    def _remove_leftovers(self, service: Object, config: Config) -> None:
        """A boot leaves the service's containers here, and `docker start` would run them a second time."""
        for rid, keys in service.config.items():
            if rid.startswith(RESOURCE_PREFIX) and config.engine != NONE and is_on(service, keys, "rm"):
                remove_stopped_container(config.engine, name_container(service, rid), self._host)
