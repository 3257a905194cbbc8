"""Lists this node's containers with Docker's or Podman's API."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from osvc_ha.cluster.containers import is_running, ports_bound
from osvc_ha.cluster.label_sources import is_ours
from osvc_ha.cluster.listeners import Problem
from osvc_ha.host import Host
from osvc_ha.machine.engine.reader import DOCKER_SOCKET, Reader
from osvc_ha.planner.errors import ObserveError

SOCKETS = (DOCKER_SOCKET, "/run/podman/podman.sock")
SECONDS = 2.0

Containers = tuple[Mapping[str, Any], ...]
Listed = list[Mapping[str, Any]]
Recall = Callable[[tuple[str, str], Callable[[], Listed], Callable[[Listed], bool]], Listed]


class Engines:
    """This node's container engines. Remembers each one's API version, and the ports of stopped containers.

    recall: keeps Docker's list until an event outdates it (engine_events.py).
    """

    def __init__(self, host: Host, sockets: Sequence[str] = SOCKETS, seconds: float = SECONDS, recall: Recall | None = None) -> None:
        self._recall = recall
        self._readers = {socket: Reader(socket, host, seconds) for socket in sockets}
        self._bound: dict[str, list[Mapping[str, Any]]] = {}

    def containers(self) -> tuple[Containers, tuple[Problem, ...]]:
        """Return every container of this node once: the running ones, and stopped ones with osvc_ha labels.

        A missing socket is not a problem: that engine is not installed. An engine that refuses, hangs or sends an unexpected answer gives a
        Problem with the socket as its path. The other engines are still asked.
        """
        found: dict[str, Mapping[str, Any]] = {}
        problems: list[Problem] = []
        for socket in self._readers:
            if not Path(socket).exists():
                continue
            try:
                entries = self._list_containers(socket)
            except ObserveError as error:
                problems.append(Problem(socket, "containers", str(error)))
                continue
            for entry in entries:
                # podman-docker links one socket to the other, so both list the same containers.
                found.setdefault(str(entry["Id"]), entry)
        self._bound = {key: ports for key, ports in self._bound.items() if key in found}
        return tuple(found[key] for key in sorted(found)), tuple(problems)

    def _list_containers(self, socket: str) -> Listed:
        if self._recall and socket == DOCKER_SOCKET:
            return self._recall(("container", ""), lambda: self._ask_for_list(socket), lambda _: True)
        return self._ask_for_list(socket)

    def _ask_for_list(self, socket: str) -> list[Mapping[str, Any]]:
        entries = self._readers[socket].ask("/containers/json?all=true")
        if not isinstance(entries, list) or not all(isinstance(entry, Mapping) and entry.get("Id") for entry in entries):
            raise ObserveError(f"{self._readers[socket].title}: the answer is not a list of containers")
        return [self._add_ports(socket, entry) for entry in entries if is_running(entry) or any(map(is_ours, entry.get("Labels") or ()))]

    def _add_ports(self, socket: str, entry: Mapping[str, Any]) -> Mapping[str, Any]:
        """Add the ports that a stopped container will use when it starts. The engines' lists omit them."""
        if is_running(entry) or entry.get("Ports"):
            return entry
        key = str(entry["Id"])
        if key not in self._bound:
            try:
                self._bound[key] = ports_bound(self._readers[socket].ask(f"/containers/{key}/json"))
            except ObserveError:
                # It was removed after it was listed.
                return entry
        return {**entry, "Ports": self._bound[key]}
