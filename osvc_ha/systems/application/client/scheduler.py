"""Runs a job by its schedule, on the node that has its service. The agent neither starts nor stops it (cluster/one_shots.py).

It never runs twice at once: the engine has one container of a name, and the service's stop ends that before another node begins.
"""

from __future__ import annotations

import logging
import shlex
import time
from collections.abc import Callable

from osvc_ha.agents import service_login
from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.agents.raw import short
from osvc_ha.cluster.cron import Moment, advance_clock, parse_cron
from osvc_ha.cluster.one_shots import TRIGGER, read_schedules
from osvc_ha.cluster.run_words import spell_run
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.host import Host
from osvc_ha.machine.kept_logs import keep_log
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.systems.application.config import FENCED, Config

from .stops import remove_stopped_container

LOG = logging.getLogger("osvc_ha.application")
MINUTE = 60
AGAIN_SECONDS = 2.0
# An update holds a run back too, and that is no reason for a warning.
QUIET_SECONDS = 60.0
# The trigger's own waits end before this.
PREPARE_SECONDS = 1200.0
# The engine gives a container its own time to stop.
STOP_SECONDS = 150.0


class Scheduler:
    """Starts one container. trouble: why its last run has not begun. changed: is called after each attempt."""

    def __init__(self, config: Config, rid: str, name: str, hosting: Hosting) -> None:
        self.trouble: str | None = None
        self._config = config
        self._rid = rid
        self._name = name
        self._hosting = hosting
        self._host = hosting.host
        self._engine = open_engine(config.engine, hosting.host)

    def run(self, changed: Callable[[], None]) -> None:
        """Work until the job is ended. The present minute is left out, because the service's last node may have had its run."""
        last = _count_minutes(self._host.now())
        while not self._hosting.ended.wait(MINUTE - self._host.now() % MINUTE):
            try:
                schedule = read_schedules(self._read_cluster().object(self._config.path)).get(self._rid, "")
                is_due, last = advance_clock(parse_cron(schedule), last, _count_minutes(self._host.now()), _describe_minute)
                if is_due:
                    self._begin_run(changed)
                    # A run that had to wait stands for all that became due meanwhile.
                    last = max(last, _count_minutes(self._host.now()))
            except (HaError, ValueError) as error:
                self.trouble = f"{self._rid} has missed its run: {' '.join(str(error).split())}"
            changed()

    def _read_cluster(self) -> Cluster:
        return self._hosting.feed.read_recent()

    def _begin_run(self, changed: Callable[[], None]) -> None:
        found = self._engine.find_container(self._name)
        if found and found.is_running:
            LOG.warning("%s still runs, so this run of its schedule is left out", self._rid)
            return
        began = self._host.monotonic()
        while not self._hosting.ended.is_set():
            hindrance = self._find_hindrance(self._read_cluster()) or self._try_to_start()
            if hindrance is None:
                self.trouble = None
                return
            if self._host.monotonic() - began > QUIET_SECONDS:
                self.trouble = f"{self._rid} is due, and waits because {hindrance}"
                changed()
            self._hosting.ended.wait(AGAIN_SECONDS)

    def _find_hindrance(self, cluster: Cluster) -> str | None:
        path = self._config.path
        if self._config.file(FENCED).exists() or not cluster.has_majority() or cluster.staying(path):
            return "another node may have the service; see `osvc-ha status`"
        if self._hosting.ended.is_set() or not cluster.runs(path, cluster.local):
            return "the service does not run here; see `osvc-ha status`"
        instance = cluster.object(path).instances[cluster.local]
        if instance.frozen or instance.state.endswith("ing"):
            return f"the instance is frozen or busy; `osvc-ha start {path} --yes` thaws it"
        return None

    def _try_to_start(self) -> str | None:
        """Return the hindrance that has come meanwhile."""
        path = self._config.path
        self._run_trigger(self._read_cluster().object(path))
        with self._hosting.take_turn(path):
            cluster = self._read_cluster()
            if hindrance := self._find_hindrance(cluster):
                return hindrance
            service = cluster.object(path)
            options, image, command = spell_run(service, self._rid, cluster.local)
            variables = _read_secrets(service, self._rid, self._host)
            remove_stopped_container(self._config.engine, self._name, self._host)
            LOG.info("%s starts by its schedule", self._rid)
            self._engine.run_detached(self._name, [f"--label=com.opensvc.path={short(path)}", *options, image, *command], variables)
        # A fence that has come meanwhile may have missed this container.
        if self._config.file(FENCED).exists():
            self._engine.remove_container(self._name, force=True)
        return None

    def _run_trigger(self, service: Object) -> None:
        if trigger := service.config[self._rid].get(TRIGGER):
            done = self._host.run(shlex.split(trigger), PREPARE_SECONDS)
            if done.code:
                raise ApplyError(done.words)


def _read_secrets(service: Object, rid: str, host: Host) -> dict[str, str]:
    namespace = service.path.partition("/")[0]
    found = {}
    for entry in service.config[rid].get("secrets_environment", "").split():
        name, _, source = entry.partition("=")
        owner, _, key = source.partition("/")
        found[name] = service_login.Sec(f"{namespace}/sec/{owner}", host).read(key)
    return found


def _count_minutes(now: float) -> int:
    return int(now + time.localtime(now).tm_gmtoff) // MINUTE


def _describe_minute(minutes: int) -> Moment:
    shown = time.gmtime(minutes * MINUTE)
    return Moment(shown.tm_min, shown.tm_hour, shown.tm_mday, shown.tm_mon, (shown.tm_wday + 1) % 7)


def end_container(engine: str, name: str, host: Host) -> None:
    """Stop and remove a job that the agent leaves alone, and keep its log."""
    own = open_engine(engine, host, STOP_SECONDS)
    found = own.find_container(name)
    keep_log(found)
    if found and found.is_running:
        own.stop_containers(name)
    remove_stopped_container(engine, name, host)
