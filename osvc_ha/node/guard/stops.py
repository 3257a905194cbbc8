"""Stops a service that must not run here any longer. If the stop keeps failing, or hangs, the node reboots."""

from __future__ import annotations

import logging
import threading
from contextlib import suppress
from typing import NamedTuple

from osvc_ha.agents import holds
from osvc_ha.cluster.fencing import Duty
from osvc_ha.host import Host
from osvc_ha.machine.reboots import reboot_now
from osvc_ha.machine.threads import Thread
from osvc_ha.node.guard.pauses import Pauses
from osvc_ha.planner.errors import HaError

LOG = logging.getLogger("osvc_ha.guard")
STOP_SECONDS = 60.0
# An application's containers have ended before its stop, and its folder may wait for minutes to send a last copy.
APPLICATION_SECONDS = 300.0
AGAIN_SECONDS = 2.0
# Each stop takes a second of CPU. Those of applications are not urgent, so they take turns.
AT_ONCE = 4
# By then the agent knows that an instance is stopping.
NOTICE_SECONDS = 5.0


class Stop(NamedTuple):
    """Holds one stop. began: by Host.monotonic. is_told: the daemon answered then, so it knows that the stop is no failure."""

    thread: Thread
    began: float
    is_told: bool


class Stops:
    """Runs the stops side by side."""

    def __init__(self, pauses: Pauses, host: Host) -> None:
        self._pauses = pauses
        self._host = host
        self._stops: dict[str, Stop] = {}
        self._turns = threading.Semaphore(AT_ONCE)

    def is_stopping(self, path: str) -> bool:
        """Is a stop of this service under way?"""
        return path in self._stops and self._stops[path].thread.is_alive()

    def has_stopped(self, path: str) -> bool:
        """Has a stop begun since ``forget_done``?"""
        return path in self._stops

    def list_untold(self) -> list[str]:
        """Return the services of whose stop the daemon may not know. It would restart them."""
        return [path for path, stop in tuple(self._stops.items()) if not stop.is_told]

    def are_noticed(self) -> bool:
        """Does the agent know of every stop?"""
        now = self._host.monotonic()
        young = [stop for stop in tuple(self._stops.values()) if now - stop.began < NOTICE_SECONDS and stop.thread.is_alive()]
        return not young and not self.list_untold()

    def forget_done(self) -> None:
        """Forget the stops that need nothing more."""
        self._stops = {path: stop for path, stop in self._stops.items() if stop.thread.is_alive() or not stop.is_told}

    def begin(self, path: str, duty: Duty, agent: str, is_told: bool, why: str) -> None:
        """Begin a stop, unless one is under way."""
        if not self.is_stopping(path):
            LOG.warning("this node stops %s, because %s", path, why)
            thread = Thread(target=self._stop_or_reboot, args=(path, duty, agent), name=f"stop {path}", daemon=True)
            self._stops[path] = Stop(thread, self._host.monotonic(), is_told)
            thread.start()

    def _stop_or_reboot(self, path: str, duty: Duty, agent: str) -> None:
        try:
            self._pauses.end_processes(path, duty)
        except HaError as error:
            self._reboot(str(error))
            return
        if duty.may_pause:
            with self._turns:
                self._await_stop(path, agent, APPLICATION_SECONDS)
        else:
            self._await_stop(path, agent, STOP_SECONDS if duty.directory is None else APPLICATION_SECONDS)
        # The application's own stop removes its mark, unless the agent had nothing to stop.
        with suppress(HaError):
            self._pauses.resume(path, duty)

    def _await_stop(self, path: str, agent: str, seconds: float) -> None:
        # In a thread of its own, because a process that waits for a device outlives every time limit.
        stopped = threading.Event()
        stopping = Thread(target=self._repeat_stop, args=(path, agent, seconds, stopped), name=f"om stop {path}", daemon=True)
        stopping.start()
        if stopped.wait(seconds):
            stopping.join()
        else:
            self._reboot(f"{path} has not stopped within {seconds:g} s")

    def _repeat_stop(self, path: str, agent: str, seconds: float, stopped: threading.Event) -> None:
        give_up = self._host.monotonic() + seconds
        while not stopped.is_set() and self._host.monotonic() < give_up:
            try:
                holds.stop_instance(path, agent, self._host, seconds, stopped.set)
            except HaError as error:
                LOG.warning("%s; the stop is repeated", error)
                self._host.sleep(AGAIN_SECONDS)

    def _reboot(self, why: str) -> None:
        reboot_now(f"{why}, and another node may run it", self._host)
