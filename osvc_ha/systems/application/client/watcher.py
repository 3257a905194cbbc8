"""Watches an application's containers, as a job of the node process. It tells OpenSVC of a failure, which restarts or moves.

An agent takes an unhealthy container for up, and sees a dead one only at its next evaluation. It also forgets its restarts after each
one that works, so it would never move a container that dies again and again. After a start that has failed, the node process' retries
take over (cluster/retries.py).

An agent cannot tell a container that has finished from one that has failed. So the watcher itself restarts those that may end.
It restarts the others too while osvc_ha holds the node, because the agent then restarts nothing. And it restarts an imported one,
because the agent would make a new container, without the old one's files.
A container that a person has stopped has not failed (stops.py).
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.failures import give_way
from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.agents.om_commands import order_switch
from osvc_ha.agents.push import push
from osvc_ha.agents.raw import short
from osvc_ha.cluster.containers import is_current
from osvc_ha.cluster.conventions import locate_hosts
from osvc_ha.cluster.one_shots import list_resting
from osvc_ha.cluster.retries import RETRIED
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.host import Host
from osvc_ha.machine.connect import reach
from osvc_ha.machine.deaths import Deaths
from osvc_ha.machine.engine.errors import EngineError
from osvc_ha.machine.engine.values import ContainerDetails
from osvc_ha.machine.joining import adjust_container
from osvc_ha.machine.kept_logs import keep_log
from osvc_ha.machine.threads import Thread
from osvc_ha.planner.errors import HaError, ObserveError
from osvc_ha.planner.reconcile import Health
from osvc_ha.planner.types import Status
from osvc_ha.systems.application.config import FENCED, HEALTH, NONE, Config
from osvc_ha.systems.application.state import HEALTHY, STARTING

from .host_names import keep_host_names
from .scheduler import Scheduler
from .stops import Stops, identify_run, runs_under_hold

LOG = logging.getLogger("osvc_ha.application")
FALL = 3
WINDOW_SECONDS = 600.0
# A container whose restart the agent has not begun after this time has failed once more.
RESTART_SECONDS = 15.0
# Before a restart, by the number of the service's earlier failures on this node within the window.
PAUSES = (0.0, 0.0, 0.0, 2.0, 4.0, 8.0)
# How soon a restart is noticed.
RESTARTING_SECONDS = 1.0
COMMAND_SECONDS = 60.0
# The longest pause between two restarts of a container that may end, and between two checks of one that has ended.
LONGEST_PAUSE = 60.0
# How soon the start of a container that a person has stopped is noticed.
STOPPED_SECONDS = 0.2
GONE = "does not run"
# A container's name -> what the engine knows of it.
Inspect = Callable[[str], ContainerDetails | None]
# Service -> when its containers have failed on this node. It outlasts a watcher, so the pauses grow while a service goes round the nodes.
_failed_at: dict[str, list[float]] = {}
# Service -> where this node has moved it last. If it comes back from there, another node gets its turn.
_last_heirs: dict[str, str] = {}


@dataclass
class Container:
    """Holds what is known of one container. since: when its process was first seen. excused: until when its failure is being handled.

    paused: until when its restart is put off.
    """

    rid: str
    name: str
    probed: bool
    pid: int | None = None
    address: str = ""
    own_health: str | None = None
    since: float = 0.0
    passed: bool = False
    misses: int = 0
    excused: float = 0.0
    paused: float | None = None
    is_gone: bool = False
    run: tuple[str, str] | None = None
    was_fenced: bool = False

    def check(self, config: Config, host: Host, inspect: Inspect) -> str:
        """Return HEALTHY, STARTING, or why the container has failed."""
        if self.own_health or not self._runs(host):
            self._note_state(inspect(self.name), config, host)
        self.is_gone = not self._runs(host)
        if self.is_gone:
            return GONE
        self.was_fenced = self.was_fenced and self.own_health == "unhealthy" and host.monotonic() - self.since < config.start_period
        if self.own_health == "unhealthy" and not self.was_fenced:
            return "fails its own health check"
        miss = self._probe(config, host) if self.probed else ""
        self.passed = self.passed or not miss
        counts = self.passed or host.monotonic() - self.since >= config.start_period
        self.misses = self.misses + 1 if miss and counts else 0
        if self.misses >= FALL:
            return f"fails health={config.health}: {miss}"
        return HEALTHY if self.passed and self.own_health != STARTING else STARTING

    def note_fence(self, host: Host) -> None:
        """Count the time after a pause as a start. The engine's verdict is from the pause until its next check."""
        self.since = host.monotonic()
        self.passed = False
        self.misses = 0
        self.was_fenced = True

    def _runs(self, host: Host) -> bool:
        return self.pid is not None and host.alive(self.pid)

    def _note_state(self, found: ContainerDetails | None, config: Config, host: Host) -> None:
        if not found:
            return
        if found.pid not in (None, self.pid):
            self.since = host.monotonic()
            self.passed = False
            self.misses = 0
        # A run may also begin and end between two checks.
        if identify_run(found) != self.run:
            self.run = identify_run(found)
            self.excused = 0.0
            self.paused = None
        self.pid = found.pid
        self.own_health = found.health
        address = found.addresses.get(config.network)
        self.address = address.ip if address else "127.0.0.1"

    def _probe(self, config: Config, host: Host) -> str:
        try:
            if config.health == "tcp":
                reach(self.address, config.health_port, config.health_interval).close()
                return ""
            status, _ = host.request(
                f"{self.address}:{config.health_port}", "GET", config.health.removeprefix("http:"), config.health_interval
            )
        except (OSError, ObserveError) as error:
            return str(error)
        return "" if 200 <= status < 400 else f"the answer is {status}"


@dataclass
class Retried:
    """Holds what is known of a container that may end, but not fail. limit: its most restarts. due: when the engine is asked next."""

    rid: str
    name: str
    limit: int | None
    scheduler: Scheduler | None = None
    identity: str = ""
    pid: int | None = None
    restarts: int = 0
    due: float = 0.0
    verdict: str = HEALTHY
    is_missing: bool = False

    def needs_restart(self, config: Config, host: Host, inspect: Inspect) -> bool:
        """Update the verdict, and return whether the container has failed and has restarts left."""
        if host.monotonic() < self.due or (self.pid and host.alive(self.pid)):
            return False
        found = inspect(self.name)
        self.is_missing = not found
        if not found:
            # The agents ignore the failed start of an optional container.
            self.verdict = f"{self.rid} has no container; see `om {short(config.path)} logs`"
            return False
        if found.id != self.identity:
            self.identity = found.id
            self.restarts = 0
        self.pid = found.pid
        code = 0 if found.is_running else found.exit_code
        self.verdict = f"{self.rid} has ended with exit code {code}" if code else HEALTHY
        if code and self.restarts != self.limit:
            return True
        if code:
            self.verdict += f", and is not restarted; see `{config.engine} logs {self.name}`"
        if not self.pid and not self.scheduler:
            self.due = host.monotonic() + LONGEST_PAUSE
        return False

    def restart(self, config: Config, host: Host) -> None:
        """Start the same container again. Each restart makes the next pause longer."""
        LOG.warning("%s; it is started again", self.verdict)
        self.due = host.monotonic() + min(LONGEST_PAUSE, self.restarts * config.health_interval)
        self.restarts += 1
        try:
            open_engine(config.engine, host, COMMAND_SECONDS).start_containers(self.name)
        except EngineError as error:
            LOG.warning("%s does not start: %r", self.rid, error.words)


class Watcher:
    """Checks the containers of one application, and acts on their failures."""

    def __init__(
        self, config: Config, names: Mapping[str, str], hosting: Hosting, retried: Sequence[Retried] = (), resolvers: Mapping[str, str] = {}
    ) -> None:
        self._resolvers = resolvers
        self._adjusted: dict[str, int] = {}
        self._described: dict[str, ContainerDetails | None] = {}
        self._config = config
        self._host = hosting.host
        self._retried = retried
        self._feed = hosting.feed
        self._ended = hosting.ended
        self._containers = [Container(rid, name, rid == min(names) and config.health != NONE) for rid, name in names.items()]
        self._failures: list[float] = []
        self._stops = Stops(config, [*names, *(container.rid for container in retried)], hosting)
        self._said = ""
        self._reported = ""
        self._has_host_names = False
        self._woken = threading.Event()

    def wake(self) -> None:
        """Check now."""
        self._woken.set()

    def run(self, warned: Callable[[], None]) -> None:
        """Check after each interval and at each death, until the job is ended. warned: is called when a warning comes or goes."""
        woken = self._woken
        self._ended.then(woken.set)
        # A new node process goes on with the verdict of the last one.
        if self._host.read(self._config.file(HEALTH), lossy=True) is None:
            self._say(STARTING)
        with Deaths(lambda *_: woken.set(), self._host) as deaths:
            while not self._ended.is_set():
                began = self._host.monotonic()
                verdicts = [*map(self._attend, self._containers), *map(self._retry, self._retried)]
                for described in self._described.values():
                    keep_log(described)
                self._say(max(verdicts, key=lambda verdict: (verdict != HEALTHY, verdict != STARTING)))
                self._report_change(warned)
                self._keep_host_names()
                deaths.watch(
                    "", [container.pid for container in self._containers if container.pid and self._host.alive(container.pid)], began
                )
                self._await_next_check(woken, began + self._config.health_interval)
                woken.clear()

    def _report_change(self, warned: Callable[[], None]) -> None:
        """The agent restarts a container as soon as it hears of its end, so it hears nothing during a pause."""
        if any(container.paused and container.paused > self._host.monotonic() for container in self._containers):
            return
        if self._reported != self._said and {self._reported, self._said} - {"", HEALTHY, STARTING}:
            warned()
        self._reported = self._said

    def _keep_host_names(self) -> None:
        if not self._has_host_names:
            with suppress(HaError):
                self._has_host_names = keep_host_names(self._config.path, self._described, self._feed.read_settled(), self._host)

    def _await_next_check(self, woken: threading.Event, due: float) -> None:
        """A container that a person starts again needs its network at once."""
        while self._stops.has_stopped_containers() and self._host.monotonic() < due:
            if woken.wait(STOPPED_SECONDS) or self._stops.has_news():
                return
        now = self._host.monotonic()
        due = min([due, *(container.paused for container in self._containers if container.paused and container.paused > now)])
        restarting = [container for container in self._containers if container.is_gone and container.excused > now]
        while restarting and self._host.monotonic() + RESTARTING_SECONDS < due:
            if woken.wait(RESTARTING_SECONDS) or any(map(self._has_run_again, restarting)):
                return
        woken.wait(due - self._host.monotonic())

    def _has_run_again(self, container: Container) -> bool:
        found = self._feed.engine.find_container(self._config.engine, container.name)
        return found is not None and identify_run(found) != container.run

    def _inspect(self, name: str) -> ContainerDetails | None:
        """Each new process of a container is seen here first."""
        found = self._feed.engine.find_container(self._config.engine, name)
        self._described[name] = found
        if name in self._resolvers and found and found.pid and self._adjusted.get(name) != found.pid:
            self._adjusted[name] = found.pid
            try:
                adjust_container(found, locate_hosts(self._config.path, name), self._resolvers[name], self._host)
            except HaError as error:
                LOG.warning("%s is not set up for its network, and finds its peers only in /etc/hosts: %s", name, error)
        return found

    def _say(self, health: str) -> None:
        if health != self._said:
            self._host.replace(self._config.file(HEALTH), health)
            LOG.info("%s", health)
        self._said = health

    def _attend(self, container: Container) -> str:
        if self._config.file(FENCED).exists():
            container.note_fence(self._host)
            return STARTING
        verdict = container.check(self._config, self._host, self._inspect)
        why = f"{container.rid} {verdict}"
        try:
            if verdict != GONE:
                self._stops.note_running(container.rid)
            elif stopped := self._stops.explain_end(container.rid, container.name):
                return stopped
            if verdict in (HEALTHY, STARTING):
                return verdict
            if self._host.monotonic() >= max(container.excused, container.paused or 0.0):
                self._handle_failure(container, why, self._feed.read())
        except HaError as error:
            return f"{why}, and the agent cannot be told: {error}"
        return why

    def _retry(self, container: Retried) -> str:
        try:
            if container.scheduler:
                return self._attend_scheduled(container, container.scheduler)
            if self._stops.is_stopped(container.rid):
                container.due = 0.0
            is_due = self._host.monotonic() >= container.due
            needs_restart = container.needs_restart(self._config, self._host, self._inspect)
            if container.is_missing and container.rid in list_resting(self._feed.read_recent().object(self._config.path)):
                return HEALTHY
            if container.pid and self._host.alive(container.pid):
                self._stops.note_running(container.rid)
            elif (is_due or needs_restart) and (stopped := self._stops.explain_end(container.rid, container.name)):
                return stopped
            elif needs_restart and self._may_act(self._feed.read()):
                container.restart(self._config, self._host)
        except HaError as error:
            return f"{container.verdict}, and is not restarted: {error}"
        return container.verdict

    def _attend_scheduled(self, container: Retried, scheduler: Scheduler) -> str:
        """A person's `docker stop` ends one run, and the schedule goes on."""
        if container.needs_restart(self._config, self._host, self._inspect) and self._may_act(self._feed.read()):
            container.restart(self._config, self._host)
        return scheduler.trouble or (HEALTHY if container.is_missing else container.verdict)

    def _may_act(self, cluster: Cluster) -> bool:
        """A frozen instance, a fenced one, and one that the agent works on, are left alone."""
        path = self._config.path
        if self._is_fenced() or not (cluster.restarts(path) or self._restarts_alone(cluster)):
            return False
        return not cluster.object(path).instances[cluster.local].state.endswith("ing")

    def _is_fenced(self) -> bool:
        return self._host.read(self._config.file(FENCED)) is not None

    def _restarts_alone(self, cluster: Cluster) -> bool:
        """Is the node held, while it has a majority and no other node has taken over?"""
        path = self._config.path
        if not runs_under_hold(path, cluster) or not cluster.has_majority():
            return False
        return cluster.object(path).topology == "flex" or not (cluster.staying(path) or cluster.untold(path))

    def _handle_failure(self, container: Container, why: str, cluster: Cluster) -> None:
        path = self._config.path
        if not self._may_act(cluster):
            return
        is_held = not cluster.restarts(path)
        # The node's retries move an instance that has failed.
        if not is_held and cluster.object(path).instances[cluster.local].state in RETRIED:
            return
        now = self._host.monotonic()
        _failed_at[path] = [moment for moment in _failed_at.get(path, ()) if now - moment < WINDOW_SECONDS]
        self._failures = [moment for moment in self._failures if now - moment < WINDOW_SECONDS]
        heir = None if is_held else self._choose_heir(cluster)
        pause = PAUSES[min(len(_failed_at[path]), len(PAUSES) - 1)]
        if pause and not heir and container.is_gone and container.paused is None:
            container.paused = now + pause
            return
        _failed_at[path].append(now)
        self._failures.append(now)
        container.paused = None
        container.excused = now + RESTART_SECONDS
        if not heir or not self._move_service(heir, why, cluster):
            self._restart_container(container, why, is_held, cluster.object(path))

    def _choose_heir(self, cluster: Cluster) -> str | None:
        """Return the node to which the service moves at this failure; None if it stays."""
        path = self._config.path
        if len(self._failures) < self._config.restarts or cluster.object(path).topology == "flex":
            return None
        standbys = cluster.standbys(path, after=cluster.local)
        in_turn = (node for node in cluster.standbys(path, after=_last_heirs.get(path, cluster.local)) if node in standbys)
        return next(in_turn, next(iter(standbys), None))

    def _move_service(self, heir: str, why: str, cluster: Cluster) -> bool:
        """Return whether the move has begun."""
        path = self._config.path
        if any(instance.frozen for instance in cluster.other_instances(path)):
            # A switch would thaw them. The stop waits for this watcher's end, so it needs a thread and a host of its own.
            LOG.warning("%s; the service moves to a node where it is not frozen", why)
            Thread(target=_give_way, args=(path,), name=f"move {path}", daemon=True).start()
            return True
        _last_heirs[path] = heir
        refusal = order_switch(path, heir, self._host)
        if refusal is None:
            LOG.warning("%s; the service moves to %s", why, heir)
        else:
            LOG.warning("%s; the service moves to %s, which the agent refuses: %s", why, heir, refusal)
        return refusal is None

    def _restart_container(self, container: Container, why: str, is_held: bool, service: Object) -> None:
        config = self._config
        engine = open_engine(config.engine, self._host, COMMAND_SECONDS)
        found = engine.find_container(container.name)
        is_kept = is_held or (found is not None and is_current(service, container.rid, found.labels))
        LOG.warning("%s; %s", why, "it is started again" if is_kept else "the agent restarts it")
        self._stops.excuse_end(container.rid, container.name)
        with suppress(EngineError):
            engine.stop_containers(container.name)
        is_settled = is_kept and self._start_unless_fenced(container)
        if not is_settled and not is_held:
            push(self._host, config.path, {container.rid: Health(Status.DOWN, (why,))})

    def _start_unless_fenced(self, container: Container) -> bool:
        """Return False if the engine refuses."""
        engine = open_engine(self._config.engine, self._host, COMMAND_SECONDS)
        try:
            if not self._is_fenced():
                engine.start_containers(container.name)
            # A fence that has come meanwhile may have missed this container.
            if self._is_fenced():
                engine.remove_container(container.name, force=True)
        except EngineError as error:
            LOG.warning("%s does not start: %r", container.rid, error.words)
            return False
        return True


def _give_way(path: str) -> None:
    try:
        give_way(path, Host())
    except HaError as error:
        LOG.warning("%s", error)
