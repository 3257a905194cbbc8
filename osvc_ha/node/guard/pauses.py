"""Pauses a service's containers by the freezer of cgroup v2, lets them go on, or ends them. None of that needs the agent.

An application's file FENCED exists meanwhile. It refuses each start, and keeps the watcher from taking the pause for a failure.
"""

from __future__ import annotations

import signal
from contextlib import suppress
from pathlib import Path

from osvc_ha.agents.sources.engine_events import EngineEvents
from osvc_ha.cluster.conventions import FENCED_FILE
from osvc_ha.cluster.fencing import Duty
from osvc_ha.host import Host
from osvc_ha.machine import freezer, processes
from osvc_ha.machine.daemon import end
from osvc_ha.machine.one_offs import list_one_offs
from osvc_ha.planner.errors import ApplyError, HaError

TERM_SECONDS = 1.0
# The variables by which each agent knows the processes of a service.
IDENTITIES = ("OPENSVC_ID", "OPENSVC_SVC_ID")


class Pauses:
    """Knows the paused services of this node, also those that another process has paused."""

    def __init__(self, engine: EngineEvents, host: Host) -> None:
        self._engine = engine
        self._host = host
        # Service -> the freezers of its containers. They are kept for when the engine does not answer.
        self._freezers: dict[str, set[Path]] = {}

    def is_paused(self, path: str, duty: Duty) -> bool:
        """Is a service paused, or marked for its stop?"""
        return path in self._freezers or (duty.directory is not None and Path(duty.directory, FENCED_FILE).exists())

    def pause(self, path: str, duty: Duty) -> None:
        """Pause what runs. This is repeated, because a start that has begun goes on, and the end of a snapshot may end the pause."""
        freezers = self._freezers.setdefault(path, set())
        for pid in self._list_container_pids(path, duty):
            if cgroup := freezer.locate_own_cgroup(pid, freezer.find_top(), self._host):
                freezers.add(Path(cgroup, "cgroup.freeze"))
            else:
                # Without that freezer the container ends, and the watcher has it restarted when the service goes on.
                self._host.kill(pid, signal.SIGKILL)
        freezer.set_frozen(freezers, True)
        self._mark(duty)

    def resume(self, path: str, duty: Duty) -> None:
        """Let the containers go on."""
        freezer.set_frozen({*self._freezers.pop(path, ()), *self._find_freezers(path, duty)}, False)
        if duty.directory is not None:
            self._host.remove(Path(duty.directory, FENCED_FILE))

    def end_processes(self, path: str, duty: Duty) -> None:
        """End the containers and the programs of a service. What is paused does not run again. ApplyError if one survives."""
        is_paused = self.is_paused(path, duty)
        self._mark(duty)
        pids = [*self._list_container_pids(path, duty), *self._list_program_pids(duty)]
        pids += [pid for one in self._freezers.get(path, ()) for pid in freezer.list_pids(one)]
        # A paused process cannot handle a signal.
        gentle = () if is_paused else ((signal.SIGTERM, TERM_SECONDS),)
        try:
            end(path, lambda: list(filter(self._host.alive, pids)), self._host, *gentle)
        except ApplyError:
            # A killed process may wait for a mirror's majority. It never runs again, and the folder's stop ends that wait.
            if not duty.has_mirror:
                raise
        self._freezers.pop(path, None)

    def _mark(self, duty: Duty) -> None:
        if duty.directory is not None and not Path(duty.directory, FENCED_FILE).exists():
            # A full disk must not keep a container running.
            with suppress(HaError):
                self._host.replace(Path(duty.directory, FENCED_FILE), "")

    def _find_freezers(self, path: str, duty: Duty) -> set[Path]:
        top = freezer.find_top()
        cgroups = (freezer.locate_own_cgroup(pid, top, self._host) for pid in self._list_container_pids(path, duty))
        return {Path(cgroup, "cgroup.freeze") for cgroup in cgroups if cgroup}

    def _list_container_pids(self, path: str, duty: Duty) -> list[int]:
        """A container that a person has paused with the engine is left to that person."""
        one_offs = [(engine, name) for engine in dict(duty.containers) for name in list_one_offs(path, self._host)]
        containers = (self._engine.find_container(engine, name) for engine, name in (*duty.containers, *one_offs))
        return [one.pid for one in containers if one and one.pid and self._host.alive(one.pid) and one.status != "paused"]

    def _list_program_pids(self, duty: Duty) -> list[int]:
        identities = {f"{name}={duty.identity}" for name in IDENTITIES}
        resources = {f"OPENSVC_RID={rid}" for rid in duty.programs}

        def is_of_service(process: processes.Process) -> bool:
            variables = set(processes.text_of(process.pid, "environ", self._host).split("\0"))
            return bool(variables & identities) and bool(variables & resources)

        return [process.pid for process in processes.search(is_of_service, self._host)] if duty.identity and resources else []
