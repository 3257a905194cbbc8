"""Stops this node's failover applications while its daemon is silent, before another node starts them.

The peers cannot tell a dead daemon from a dead node. The containers are ended by signals, so this needs neither the agent nor the engine's
work. The file FENCED then refuses each start, because a daemon that wakes up would restart what it has last seen running. When the daemon
is back, it is told to stop the instance. That removes the file, and the agents place the service as after any failure.
"""

from __future__ import annotations

import logging
import math
import signal
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import NamedTuple, Optional, Tuple

from osvc_ha.agents.jobs import files as jobs
from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.agents.jobs.process import DIRECTORY
from osvc_ha.agents.om import read_node_files
from osvc_ha.agents.om_commands import act_on_instance
from osvc_ha.agents.pulse import Pulse
from osvc_ha.cluster.fencing import Duty, find_duty
from osvc_ha.cluster.timers import find_earliest_takeover
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.daemon import end
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.threads import Thread
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.records import DamagedRecord, Format, OtherFormat
from osvc_ha.systems.application.config import FENCED, Config

LOG = logging.getLogger("osvc_ha.application.fence")
CALM_SECONDS = 1.0
SILENT_SECONDS = 0.2
TERM_SECONDS = 1.0
RECHECK_SECONDS = 2.0
# For one more question to the daemon, and for the end of the containers.
MARGIN_SECONDS = 2.5
# No silence is too short to be a stall of this machine.
LEAST_SECONDS = 2.0
STOP_SECONDS = 240.0
AGAIN_SECONDS = 5.0
AT_ONCE = 4
JOB_PREFIX = "application@"
DUTY_FILE = DIRECTORY / "fence.json"
DUTY_FORMAT = Format(Duty, 1)
# In the file FENCED: a person had frozen the instance.
FROZEN = "frozen"


class Running(NamedTuple):
    """Holds an application that has a watcher here. containers: their names."""

    config: Config
    containers: Tuple[str, ...]


def list_running(hosting: Hosting) -> Iterator[Running]:
    """Yield the applications that the agent has started on this node."""
    for name in jobs.list_jobs(hosting.host):
        job = jobs.read_job(name, hosting.host)
        if job and job.system == "application":
            retried: Mapping[str, Tuple[str, object]] = job.order.get("retried", {})
            yield Running(Config(**job.order["config"]), (*job.order["containers"].values(), *(name for name, _ in retried.values())))


def _read_last_duty(host: Host) -> Duty:
    """What ends the daemon may end the node process too, and the next one cannot ask the daemon."""
    try:
        return DUTY_FORMAT.load(host.read(DUTY_FILE, lossy=True) or "", DUTY_FILE)
    except (DamagedRecord, OtherFormat):
        return Duty()


class Fence:
    """Watches the daemon for all applications of this node."""

    def __init__(self, hosting: Hosting) -> None:
        self._hosting = hosting
        self._host = hosting.host
        self._pulse = Pulse(hosting.host)
        # An earlier node process may have stopped applications.
        self._may_have_fenced = True
        self._stopped_at = -math.inf
        self._releasing = Thread()
        self._duty = _read_last_duty(hosting.host)
        self._cluster: Optional[Cluster] = None

    def run(self) -> None:
        """Work until the node process ends."""
        pause = 0.0
        while not self._hosting.ended.wait(pause):
            pause = CALM_SECONDS
            if not any(name.startswith(JOB_PREFIX) for name in jobs.list_jobs(self._host)):
                self._pulse.alive_at = self._host.monotonic()
                continue
            is_alive = self._pulse.check()
            with suppress(HaError):
                self._update_duty()
            with suppress(HaError):
                if is_alive:
                    self._begin_release()
                elif self._duty.paths and self._is_overdue():
                    self._stop_applications()
            pause = CALM_SECONDS if is_alive else SILENT_SECONDS

    def _update_duty(self) -> None:
        cluster = self._hosting.feed.last_settled
        if cluster is not None and cluster is not self._cluster:
            earlier = self._duty
            self._duty = find_duty(cluster, earlier)
            self._cluster = cluster
            if self._duty != earlier:
                self._host.replace(DUTY_FILE, DUTY_FORMAT.dump(self._duty))

    def _is_overdue(self) -> bool:
        config = read_node_files(self._host)
        local = self._duty.local
        return self._pulse.is_overdue(
            lambda announced: max(LEAST_SECONDS, find_earliest_takeover(config, local, announced) - MARGIN_SECONDS)
        )

    def _stop_applications(self) -> None:
        """This is repeated while the daemon is silent, because a start that it has begun goes on without it."""
        doomed = [found for found in list_running(self._hosting) if found.config.path in self._duty.paths]
        new = [found.config for found in doomed if not self._has_mark(found.config)]
        if not new and self._host.monotonic() < self._stopped_at + RECHECK_SECONDS:
            return
        self._may_have_fenced = True
        self._stopped_at = self._host.monotonic()
        for config in new:
            # A full disk must not keep a container running.
            with suppress(HaError):
                self._host.replace(config.file(FENCED), FROZEN if config.path in self._duty.frozen else "")
        pids = {found.config.path: own for found, own in of_each(self._find_pids, doomed).items() if own}
        if pids:
            living = [pid for own in pids.values() for pid in own]
            end("the containers", lambda: list(filter(self._host.alive, living)), self._host, (signal.SIGTERM, TERM_SECONDS))
            why = f"the agent's daemon has been silent for {self._stopped_at - self._pulse.alive_at:.1f} s"
            LOG.warning("%s, so another node will start these; they are stopped: %s", why, ", ".join(pids))

    def _has_mark(self, config: Config) -> bool:
        return self._host.read(config.file(FENCED)) is not None

    def _find_pids(self, found: Running) -> Tuple[int, ...]:
        containers = (self._hosting.feed.engine.find_container(found.config.engine, name) for name in found.containers)
        return tuple(container.pid for container in containers if container and container.pid)

    def _begin_release(self) -> None:
        """The stops take long, and the daemon is watched meanwhile."""
        if self._may_have_fenced and self._duty.agent and not self._releasing.is_alive():
            self._may_have_fenced = False
            self._releasing = Thread(target=self._release_all, args=(self._duty.agent,), name="release", daemon=True)
            self._releasing.start()

    def _release_all(self, agent: str) -> None:
        while fenced := [found.config for found in list_running(self._hosting) if self._has_mark(found.config)]:
            of_each(lambda config: self._release_instance(config, agent), fenced, AT_ONCE)
            if self._hosting.ended.wait(AGAIN_SECONDS):
                return

    def _release_instance(self, config: Config, agent: str) -> None:
        """A stop by hand freezes the instance, which would keep the service from this node for good."""
        try:
            orders = ["stop_instance"] if self._host.read(config.file(FENCED)) == FROZEN else ["stop_instance", "thaw_instance"]
            for order in orders:
                act_on_instance(config.path, order, agent, self._host, STOP_SECONDS)
        except HaError as error:
            LOG.warning("%s: the daemon is back, and does not release the instance: %s", config.path, error)
        else:
            LOG.info("%s: the daemon is back, and has stopped the instance", config.path)
