"""Tells a person's `docker stop` from a failure, and keeps such a container stopped until it is started again.

Only the engine's event `stop` tells them apart, and it is asked for afterwards, on a new connection. Docker also stops the containers when
it ends itself. But it has closed its socket by then, and the next Docker knows no earlier event. `docker kill` has no such event,
and Podman often records none.

The service stays on its node meanwhile, with its folder: its other resources are up, so no agent starts it elsewhere.
"""

from __future__ import annotations

import json
from collections.abc import Collection
from contextlib import suppress
from typing import Any, Dict, List, NamedTuple, Optional, Set, Tuple

from osvc_ha.agents import stopped_resources
from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.agents.sources.containers import command_of, inspect
from osvc_ha.agents.stopped_resources import FREEZING_AGENT
from osvc_ha.cluster.containers import RESOURCE_PREFIX
from osvc_ha.host import Host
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
DOCKER = "docker"
KILL = "9"


class Event(NamedTuple):
    """Describes what the engine has done to a container."""

    action: str
    signal: Optional[str] = None


STOP = Event("stop")


class Stops:
    """Knows which containers of one application a person has stopped. rids: of all its containers."""

    def __init__(self, config: Config, rids: Collection[str], hosting: Hosting) -> None:
        self._config = config
        self._rids = rids
        self._host = hosting.host
        self._feed = hosting.feed
        # Resource -> the name of its stopped container.
        self._stopped: Dict[str, str] = {}
        # An end before this watcher's time may be the work of an earlier watcher.
        self._seen_running: Set[str] = set()
        # Resource -> the last run whose end is explained.
        self._judged_runs: Dict[str, Tuple[str, str]] = {}

    def is_stopped(self, rid: str) -> bool:
        """Was a container found stopped at its last check?"""
        return rid in self._stopped

    def has_stopped_containers(self) -> bool:
        """Was any container found stopped at its last check?"""
        return bool(self._stopped)

    def has_news(self) -> bool:
        """Has a stopped container been started? Docker is not asked for this unless it has had an event."""
        if self._is_fenced():
            self._remove_stopped_containers()
        answers = (self._feed.engine.inspect(DOCKER, "container", name) for name in self._stopped.values())
        return any(found and found["State"]["Running"] and self._host.alive(found["State"]["Pid"]) for found in answers)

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
        if found := inspect(self._config.engine, "container", name, self._host):
            self._judged_runs[rid] = _identify_run(found)

    def explain_end(self, rid: str, name: str) -> Optional[str]:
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
            if found["State"]["Running"] and self._host.alive(found["State"]["Pid"]):
                # As by `docker restart`.
                return STARTING
            is_wish = self._take_wish(rid, found)
            self._judged_runs[rid] = _identify_run(found)
            if not is_wish:
                return None
        elif rid not in self._judged_runs:
            self.excuse_end(rid, name)
        self._stopped[rid] = name
        return f"{rid} was stopped by a person; `docker start {name}` on this node starts it again"

    def _has_run_again(self, rid: str, name: str) -> bool:
        found = self._feed.engine.inspect(self._config.engine, "container", name)
        return bool(found) and _identify_run(found) != self._judged_runs.get(rid)

    def _take_wish(self, rid: str, found: Any) -> bool:
        """Mark a container if a person has stopped it. Whoever has frozen the instance decides when it runs again."""
        if self._is_fenced() or not self._has_stop_event(found):
            return False
        cluster = self._feed.read()
        is_frozen_by_us = cluster.agent == FREEZING_AGENT and any(map(self._is_marked, self._rids))
        if not (cluster.restarts(self._config.path) or is_frozen_by_us):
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

    def _remove_stopped_containers(self) -> None:
        """Another node is about to start the service, so `docker start` must find nothing here."""
        for name in self._stopped.values():
            if self._feed.engine.inspect(DOCKER, "container", name):
                with suppress(HaError):
                    remove_stopped_container(DOCKER, name, self._host)

    def _await_notice(self, name: str) -> Any:
        """Return a container when the engine knows that its process has ended."""
        deadline = self._host.monotonic() + NOTICE_SECONDS
        while True:
            found = inspect(self._config.engine, "container", name, self._host)
            state = found.get("State", {})
            is_behind = state.get("Running") and not self._host.alive(state["Pid"])
            if not is_behind or self._host.monotonic() >= deadline:
                return found
            self._host.sleep(EVERY)

    def _has_stop_event(self, found: Any) -> bool:
        """A stop begins with a signal that the container may handle. After a crash there is none, and nothing to wait for."""
        events = self._list_events(found)
        if STOP in events:
            return True
        if all(event.action != "kill" or event.signal == KILL for event in events):
            return False
        return self._host.wait(lambda: STOP in self._list_events(found), EVENT_SECONDS, EVERY)

    def _list_events(self, found: Any) -> List[Event]:
        """Return the events of a container's last run; none if the engine does not answer."""
        period = f"--since={found['State']['StartedAt']}", f"--until={self._host.now():.6f}"
        options = (*period, f"--filter=container={found['Id']}", "--format={{json .}}")
        try:
            done = self._host.run([DOCKER, "events", *options], COMMAND_SECONDS)
            return [_parse_event(json.loads(line)) for line in done.out.splitlines()]
        except (HaError, ValueError, LookupError):
            return []


def _parse_event(event: Any) -> Event:
    return Event(event["Action"], event["Actor"]["Attributes"].get("signal"))


def _identify_run(found: Any) -> Tuple[str, str]:
    return found["Id"], found["State"]["StartedAt"]


def remove_stopped_container(engine: str, name: str, host: Host) -> None:
    """Remove a container unless it runs, and keep its log."""
    found = inspect(engine, "container", name, host)
    if found and not found["State"]["Running"]:
        keep_log(found)
        host.run([*command_of(engine, host), "rm", found["Id"]], COMMAND_SECONDS)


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
