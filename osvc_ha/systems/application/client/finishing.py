"""Notes in a service's config that a job has finished on this node, so that no failover repeats it (cluster/one_shots.py)."""

from __future__ import annotations

import logging
import threading
from contextlib import suppress

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.agents.om_commands import set_keywords
from osvc_ha.cluster.containers import is_current
from osvc_ha.cluster.one_shots import RESTING, TAGS, is_awaited, list_unfinished
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.machine.engine.values import DOCKER, ContainerDetails
from osvc_ha.machine.kept_logs import keep_log
from osvc_ha.planner.errors import HaError

from .stops import identify_run

LOG = logging.getLogger("osvc_ha.application.jobs")
EVERY_SECONDS = 1.0
AGAIN_SECONDS = 5.0
IDLE_SECONDS = 600.0


class Finishing:
    """Watches the unfinished jobs of all services that run here."""

    def __init__(self, hosting: Hosting) -> None:
        self._hosting = hosting
        self._feed = hosting.feed
        self._host = hosting.host
        # Service -> its config, and the unfinished jobs in that.
        self._known: dict[str, tuple[object, dict[str, str]]] = {}
        # Container -> its last run, and whether that has ended by itself. The engine soon forgets its events.
        self._judged: dict[str, tuple[tuple[str, str], bool]] = {}

    def run(self) -> None:
        """Work until the node process ends."""
        changed = threading.Event()
        ended = self._hosting.ended
        ended.then(changed.set)
        with self._feed.waking(changed.set, lambda cluster: cluster.objects):
            while not ended.wait(EVERY_SECONDS):
                changed.clear()
                try:
                    has_jobs = self._attend_all(self._feed.read_settled())
                except HaError:
                    has_jobs = True
                if not has_jobs:
                    changed.wait(IDLE_SECONDS)

    def _attend_all(self, cluster: Cluster) -> bool:
        """Return whether this node has an unfinished job."""
        own = [service for path, service in cluster.objects.items() if cluster.runs(path, cluster.local)]
        self._known = {service.path: (service.config, self._recall_jobs(service)) for service in own}
        for service in own:
            _, jobs = self._known[service.path]
            finished = [rid for rid, name in jobs.items() if self._has_finished(service, rid, name)]
            if finished and _may_note(service, cluster):
                self._note_finished(service, finished)
        return any(jobs for _, jobs in self._known.values())

    def _recall_jobs(self, service: Object) -> dict[str, str]:
        config, jobs = self._known.get(service.path, (None, {}))
        return jobs if config == service.config else list_unfinished(service)

    def _has_finished(self, service: Object, rid: str, name: str) -> bool:
        found = self._feed.engine.find_container(DOCKER, name)
        if found is None or not found.has_succeeded or not is_current(service, rid, found.labels):
            return False
        run, by_itself = self._judged.get(name, (None, False))
        if run != identify_run(found):
            keep_log(found)
            by_itself = is_awaited(service, rid) or self._has_ended_by_itself(found)
            self._judged[name] = identify_run(found), by_itself
        return by_itself

    def _has_ended_by_itself(self, found: ContainerDetails) -> bool:
        """A worker ends with 0 at a signal too. After its own restart the engine knows no event, and the container then runs again."""
        with suppress(HaError, ValueError, LookupError):
            actions = {event.action for event in open_engine(DOCKER, self._host).list_events(found)}
            return "die" in actions and "kill" not in actions
        return False

    def _note_finished(self, service: Object, rids: list[str]) -> None:
        cluster = self._feed.read()
        now = cluster.objects.get(service.path)
        if now is None or now.config != service.config or not _may_note(now, cluster):
            return
        try:
            set_keywords(service.path, [f"{rid}.{TAGS}={RESTING}" for rid in rids], cluster.agent, self._host)
        except HaError as error:
            LOG.warning("%s: a failover would repeat %s, which has finished: %s", service.path, ", ".join(rids), error)
        else:
            LOG.info("%s: %s has finished, and no failover repeats it", service.path, ", ".join(rids))
        # The daemon loads that config a moment later.
        self._host.wait(lambda: self._feed.read().object(service.path).config != service.config, AGAIN_SECONDS, 0.2)


def _may_note(service: Object, cluster: Cluster) -> bool:
    """The newest config replaces all others. An update has frozen the instance, and a node without a majority may have an old one."""
    instance = service.instances.get(cluster.local)
    return instance is not None and instance.state == "idle" and not instance.frozen and not service.is_ordered and cluster.has_majority()
