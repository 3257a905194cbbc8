"""Tells a person's `docker stop` from a failure, and keeps such a container stopped until it is started again.

Only the engine's event `stop` tells them apart, and it is asked for afterwards, on a new connection. Docker also stops the containers when
it ends itself. But it has closed its socket by then, and the next Docker knows no earlier event. `docker kill` has no such event,
and Podman often records none.

The service stays on its node meanwhile, with its folder: its other resources are up, so no agent starts it elsewhere.
"""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress

from osvc_ha.agents import stopped_resources
from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.holds import is_held
from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.agents.stopped_resources import FREEZING_AGENT
from osvc_ha.cluster.containers import RESOURCE_PREFIX
from osvc_ha.cluster.freezes import NODE
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.engine.errors import EngineError
from osvc_ha.machine.engine.values import DOCKER, ContainerDetails, Event
from osvc_ha.machine.kept_logs import keep_log
from osvc_ha.planner.errors import ConfigError, HaError
from osvc_ha.systems.application.config import FENCED, Config
from osvc_ha.systems.application.state import STARTING

# The engine notices the end of a process after us, and records the event `stop` after that.
NOTICE_SECONDS = 10.0
EVENT_SECONDS = 2.0
EVERY = 0.1
COMMAND_SECONDS = 15.0
AGAIN_SECONDS = 5.0
KILL = "9"
STOP = Event("stop")


class Stops:
    """Knows which containers of one application a person has stopped. rids: of all its containers."""

    def __init__(self, config: Config, rids: Collection[str], hosting: Hosting) -> None:
        self._config = config
        self._rids = rids
        self._host = hosting.host
        self._feed = hosting.feed
        self._engine = open_engine(config.engine, hosting.host, COMMAND_SECONDS)
        # Resource -> the name of its stopped container.
        self._stopped: dict[str, str] = {}
        # An end before this watcher's time may be the work of an earlier watcher.
        self._seen_running: set[str] = set()
        # Resource -> the last run whose end is explained.
        self._judged_runs: dict[str, tuple[str, str]] = {}

    def is_stopped(self, rid: str) -> bool:
        """Was a container found stopped at its last check?"""
        return rid in self._stopped

    def has_stopped_containers(self) -> bool:
        """Was any container found stopped at its last check?"""
        return bool(self._stopped)

    def has_news(self) -> bool:
        """Has a stopped container been started? Docker is not asked for this unless it has had an event."""
        answers = (self._feed.engine.find_container(DOCKER, name) for name in self._stopped.values())
        return any(found and self._is_alive(found) for found in answers)

    def note_running(self, rid: str) -> None:
        """Leave a container that runs to the agent again."""
        if rid in self._seen_running and rid not in self._stopped:
            return
        self._stopped.pop(rid, None)
        self._seen_running.discard(rid)
        if self._is_marked(rid):
            is_last = not any(self._is_marked(other) for other in self._rids if other != rid)
            thaw = is_last and self._feed.read().agent == FREEZING_AGENT
            stopped_resources.remove_mark(self._config.path, rid, thaw, self._host)
        self._seen_running.add(rid)

    def excuse_end(self, rid: str, name: str) -> None:
        """Keep the end of a container's present run from counting as a new wish."""
        if found := self._engine.find_container(name):
            self._judged_runs[rid] = identify_run(found)

    def explain_end(self, rid: str, name: str) -> str | None:
        """Return the verdict on a container whose process has ended; None if no person has stopped it."""
        if self._config.engine != DOCKER:
            return None
        if rid in self._stopped and self._has_run_again(rid, name):
            self.note_running(rid)
        if not self._is_marked(rid):
            self._stopped.pop(rid, None)
            if rid not in self._seen_running or not self._has_run_again(rid, name):
                return None
            found = self._await_notice(name)
            if not found:
                return None
            if self._is_alive(found):
                # As by `docker restart`.
                return STARTING
            is_wish = self._take_wish(rid, found)
            self._judged_runs[rid] = identify_run(found)
            if not is_wish:
                return None
        elif rid not in self._judged_runs:
            self.excuse_end(rid, name)
        self._stopped[rid] = name
        return f"{rid} was stopped by a person; `docker start {name}` on this node starts it again"

    def _is_alive(self, found: ContainerDetails) -> bool:
        return found.is_running and found.pid is not None and self._host.alive(found.pid)

    def _has_run_again(self, rid: str, name: str) -> bool:
        found = self._feed.engine.find_container(self._config.engine, name)
        return found is not None and identify_run(found) != self._judged_runs.get(rid)

    def _take_wish(self, rid: str, found: ContainerDetails) -> bool:
        """Mark a container if a person has stopped it. Whoever has frozen the instance decides when it runs again."""
        if self._is_fenced() or not self._has_stop_event(found):
            return False
        cluster = self._feed.read()
        is_frozen_by_us = cluster.agent == FREEZING_AGENT and any(map(self._is_marked, self._rids))
        if not (cluster.restarts(self._config.path) or runs_under_hold(self._config.path, cluster) or is_frozen_by_us):
            return False
        stopped_resources.mark_stopped(self._config.path, rid, cluster.agent, self._host)
        return True

    def _is_marked(self, rid: str) -> bool:
        try:
            return stopped_resources.is_marked(self._config.path, rid, self._host)
        except ConfigError:
            # This node has no agent.
            return False

    def _is_fenced(self) -> bool:
        return self._host.read(self._config.file(FENCED)) is not None

    def _await_notice(self, name: str) -> ContainerDetails | None:
        """Return a container when the engine knows that its process has ended."""
        deadline = self._host.monotonic() + NOTICE_SECONDS
        while True:
            found = self._engine.find_container(name)
            is_behind = found and found.is_running and not self._is_alive(found)
            if not is_behind or self._host.monotonic() >= deadline:
                return found
            self._host.sleep(EVERY)

    def _has_stop_event(self, found: ContainerDetails) -> bool:
        """A stop begins with a signal that the container may handle. After a crash there is none, and nothing to wait for."""
        events = self._list_events(found)
        if STOP in events:
            return True
        if all(event.action != "kill" or event.signal == KILL for event in events):
            return False
        return self._host.wait(lambda: STOP in self._list_events(found), EVENT_SECONDS, EVERY)

    def _list_events(self, found: ContainerDetails) -> list[Event]:
        """Return the events of a container's last run; none if the engine does not answer."""
        try:
            return self._engine.list_events(found)
        except HaError, ValueError, LookupError:
            return []


def runs_under_hold(path: str, cluster: Cluster) -> bool:
    """Does only osvc_ha's hold of this node keep the agent from restarting the containers of an instance?"""
    if path not in cluster.objects or not cluster.runs(path, cluster.local) or cluster.object(path).instances[cluster.local].frozen:
        return False
    return cluster.node(cluster.local).frozen and is_held(NODE)


def identify_run(found: ContainerDetails) -> tuple[str, str]:
    """Return what differs after each start of a container."""
    return found.id, found.started_at


def remove_stopped_container(engine: str, name: str, host: Host) -> None:
    """Remove a container unless it runs, and keep its log."""
    own = open_engine(engine, host, COMMAND_SECONDS)
    found = own.find_container(name)
    if found and not found.is_running:
        keep_log(found)
        with suppress(EngineError):
            own.remove_container(found.id)


def forget_stops_of_last_boot(hosting: Hosting) -> None:
    """Thaw each instance that agent 2.1 has kept frozen through a boot for a stopped container. Then wait until the node process ends."""
    while not hosting.ended.wait(AGAIN_SECONDS):
        with suppress(HaError):
            cluster = hosting.feed.read_settled()
            for path, service in cluster.objects.items() if cluster.agent == FREEZING_AGENT else ():
                for rid in service.config:
                    if rid.startswith(RESOURCE_PREFIX) and stopped_resources.is_from_earlier_boot(path, rid, hosting.host):
                        stopped_resources.remove_mark(path, rid, True, hosting.host)
            hosting.ended.wait()
