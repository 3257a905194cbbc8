"""The task that tries this node's failed instances again. cluster/retries.py decides."""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from osvc_ha.agents import failures, stopped_resources
from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.agents.monitors import reports_in
from osvc_ha.cluster.freezes import Report
from osvc_ha.cluster.retries import FORGET_SECONDS, PAUSES, RETRIED, History, Local, Remedy, Retry, choose_retry, is_troubled
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.host import Host
from osvc_ha.machine.threads import Thread
from osvc_ha.planner.errors import HaError

LOG = logging.getLogger("osvc_ha.retries")
# Between two checks: while a remedy waits, while an instance warns or the agent does not answer, and otherwise.
WAITING_SECONDS = 0.5
TROUBLED_SECONDS = 5.0
IDLE_SECONDS = 60.0
STOPS_AT_ONCE = 4
DO: Mapping[Remedy, Callable[[str, Host], None]] = {
    Remedy.CLEAR: failures.clear_failure,
    Remedy.COMPLETE: failures.order_local_start,
    Remedy.GIVE_WAY: failures.give_way,
    Remedy.ABORT: failures.abort_order,
}


def retry_failures(hosting: Hosting) -> None:
    """Apply each remedy when it is due, until the node process ends."""
    changed = threading.Event()
    retries = _Retries(hosting)
    hosting.ended.then(changed.set)
    with hosting.feed.waking(changed.set, _select_troubles):
        while not hosting.ended.is_set():
            changed.clear()
            pause = TROUBLED_SECONDS
            # Other tasks report an agent that does not answer.
            with suppress(HaError):
                pause = retries.check_services()
            hosting.ended.wait(WAITING_SECONDS)
            changed.wait(pause - WAITING_SECONDS)


def _select_troubles(cluster: Cluster) -> object:
    troubled = [(service.instances, service.is_ordered) for service in cluster.objects.values() if is_troubled(service, cluster)]
    return troubled and (troubled, cluster.nodes)


class _Retries:
    """Remembers the troubled services. Each has at most one remedy under way."""

    def __init__(self, hosting: Hosting) -> None:
        self._feed = hosting.feed
        self._host = hosting.host
        self._histories: dict[str, History] = {}
        self._running: dict[str, Thread] = {}
        self._has_begun = False

    def check_services(self) -> float:
        """Begin the remedies that are due. Return the seconds until the next check."""
        cluster, status = self._feed.read_with_status()
        if any(service.is_ordered and is_troubled(service, cluster) for service in cluster.objects.values()):
            # The feed does not notice the end of an order.
            self._feed.read()
            cluster, status = self._feed.read_with_status()
        if not self._has_begun:
            failures.end_interrupted_stops(cluster, self._host)
            self._has_begun = True
        now = self._host.monotonic()
        self._running = {path: thread for path, thread in self._running.items() if thread.is_alive()}
        troubled = {path: service for path, service in cluster.objects.items() if is_troubled(service, cluster)}
        for path in self._histories.keys() - troubled.keys():
            before = self._histories.pop(path)
            if before.tries and now - before.tried_at < FORGET_SECONDS:
                self._histories[path] = History(tries=before.tries, tried_at=before.tried_at)
        report = _read_own_report(cluster, status) if troubled else Report()
        waits = [self._check_service(service, cluster, report, now) for path, service in troubled.items() if path not in self._running]
        if any(waits) or self._running:
            return WAITING_SECONDS
        return TROUBLED_SECONDS if troubled else IDLE_SECONDS

    def _check_service(self, service: Object, cluster: Cluster, report: Report, now: float) -> bool:
        """Begin a service's remedy if it is due. Return whether there is one."""
        path = service.path
        history = self._histories.get(path, History()).note_reading(service, cluster, now)
        retry = self._choose_retry(service, cluster, report, history.tries)
        if retry and history.is_due(retry, now) and (retry.remedy != Remedy.GIVE_WAY or len(self._running) < STOPS_AT_ONCE):
            self._running[path] = Thread(target=self._apply_retry, args=(path, retry, history.tries), name=f"retry {path}", daemon=True)
            self._running[path].start()
            history = history.note_try(retry, now)
        elif not retry and service.instances[cluster.local].state not in RETRIED:
            # An instance may warn for long before a part of it goes down, which the agent has to notice first.
            history = History(tries=history.tries, tried_at=history.tried_at)
        self._histories[path] = history
        return retry is not None

    def _choose_retry(self, service: Object, cluster: Cluster, report: Report, tries: int) -> Retry | None:
        if report.state != "idle":
            # The agent starts, drains or shuts down.
            return None
        is_stopped = any(stopped_resources.is_marked(service.path, rid, self._host) for rid in service.config if "#" in rid)
        return choose_retry(service, cluster, Local(report.down.get(service.path, ()), is_stopped), tries)

    def _apply_retry(self, path: str, retry: Retry, tries: int) -> None:
        """A service that stays broken gets no more lines in the log once its pause has stopped growing."""
        level = logging.WARNING if tries <= len(PAUSES) else logging.DEBUG
        try:
            if state := self._confirm_retry(path, retry, tries):
                LOG.log(level, "%s is %s: %s", path, state, retry.remedy.value)
                DO[retry.remedy](path, self._host)
        except HaError as error:
            LOG.log(level, "%s: %s; that is tried again", path, error)

    def _confirm_retry(self, path: str, retry: Retry, tries: int) -> str | None:
        """Return the instance's state in words; None if a new reading asks for something else."""
        cluster = self._feed.read()
        own = cluster.object(path).instances.get(cluster.local)
        if own and own.state not in RETRIED and retry.remedy == Remedy.GIVE_WAY:
            # The agent's last check may be minutes old, and the container may run again.
            failures.refresh_status(path, self._host)
            self._feed.read()
        cluster, status = self._feed.read_with_status()
        service = cluster.object(path)
        if self._choose_retry(service, cluster, _read_own_report(cluster, status), tries) != retry:
            return None
        own = service.instances[cluster.local]
        return f"{own.avail}, {own.state}"


def _read_own_report(cluster: Cluster, status: Mapping[str, Any]) -> Report:
    return reports_in(cluster.agent, status, cluster.local).get(cluster.local, Report())
