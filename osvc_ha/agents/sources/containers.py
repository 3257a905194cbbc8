"""Lists this node's containers with Docker's or Podman's API."""

from __future__ import annotations

import json
import os
import re
import stat
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Dict, List, Optional, Tuple
from urllib.parse import quote

from osvc_ha.agents.om import node_section
from osvc_ha.agents.sockets import find_agent
from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.containers import is_running, ports_bound
from osvc_ha.cluster.label_sources import is_ours
from osvc_ha.cluster.listeners import Problem
from osvc_ha.cluster.reading import parse_json
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ConfigError, ObserveError

DOCKER_SOCKET = "/var/run/docker.sock"
SOCKETS = (DOCKER_SOCKET, "/run/podman/podman.sock")
# Agent -> the default of its keyword cni.config.
NETWORKS = {"2.1": "/opt/cni/net.d", "3": "/var/lib/opensvc/cni/net.d"}
SECONDS = 2.0
COMMAND_SECONDS = 15.0
# The API version of Docker 20.10, which Podman 3 and later support too. Docker 29 requires a newer one, and names it.
USUAL = (1, 41)
REFUSED = frozenset({400, 404})
_VERSION = re.compile(r"(\d+)\.(\d+)\Z")

Containers = Tuple[Mapping[str, Any], ...]
Listed = List[Mapping[str, Any]]
Recall = Callable[[Tuple[str, str], Callable[[], Listed], Callable[[Listed], bool]], Listed]
# The kind of an object -> where Docker's API describes it.
ROUTES = {"container": "/containers/{}/json", "network": "/networks/{}", "image": "/images/{}/json"}


class Engines:
    """This node's container engines. Remembers each one's API version, and the ports of stopped containers.

    recall: keeps Docker's list until an event outdates it (engine_events.py).
    """

    def __init__(self, host: Host, sockets: Sequence[str] = SOCKETS, seconds: float = SECONDS, recall: Optional[Recall] = None) -> None:
        self._recall = recall
        self._host = host
        self._sockets = tuple(sockets)
        self._seconds = seconds
        self._versions: Dict[str, str] = {}
        self._bound: Dict[str, List[Mapping[str, Any]]] = {}

    def containers(self) -> Tuple[Containers, Tuple[Problem, ...]]:
        """Return every container of this node once: the running ones, and stopped ones with osvc_ha labels.

        A missing socket is not a problem: that engine is not installed. An engine that refuses, hangs or sends an unexpected answer gives a
        Problem with the socket as its path. The other engines are still asked.
        """
        found: Dict[str, Mapping[str, Any]] = {}
        problems: List[Problem] = []
        for socket in self._sockets:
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

    def inspect(self, kind: str, name: str) -> Any:
        """Return what Docker knows of a container, network or image. ObserveError if there is none, or Docker does not answer."""
        return self._asked(DOCKER_SOCKET, ROUTES[kind].format(quote(name, safe="/:@")))

    def _list_containers(self, socket: str) -> Listed:
        if self._recall and socket == DOCKER_SOCKET:
            return self._recall(("container", ""), lambda: self._listed(socket), lambda _: True)
        return self._listed(socket)

    def _listed(self, socket: str) -> List[Mapping[str, Any]]:
        entries = self._asked(socket, "/containers/json?all=true")
        if not isinstance(entries, list) or not all(isinstance(entry, Mapping) and entry.get("Id") for entry in entries):
            raise ObserveError(f"{_named(socket)}: the answer is not a list of containers")
        return [self._whole(socket, entry) for entry in entries if is_running(entry) or any(map(is_ours, entry.get("Labels") or ()))]

    def _whole(self, socket: str, entry: Mapping[str, Any]) -> Mapping[str, Any]:
        """Add the ports that a stopped container will use when it starts. The engines' lists omit them."""
        if is_running(entry) or entry.get("Ports"):
            return entry
        key = str(entry["Id"])
        if key not in self._bound:
            try:
                self._bound[key] = ports_bound(self._asked(socket, f"/containers/{key}/json"))
            except ObserveError:
                # It was removed after it was listed.
                return entry
        return {**entry, "Ports": self._bound[key]}

    def _asked(self, socket: str, route: str) -> Any:
        """Return the parsed answer. Tries the API version that worked last, then one that the engine supports."""
        status, body = self._get(socket, f"/v{self._versions.get(socket, _text(USUAL))}{route}")
        if status in REFUSED:
            version = self._spoken(socket)
            if version and version != self._versions.get(socket, _text(USUAL)):
                self._versions[socket] = version
                status, body = self._get(socket, f"/v{version}{route}")
        if status != 200:
            raise ObserveError(f"{_named(socket)}: HTTP {status}: {shown(body.strip())}")
        # parse_json accepts only objects, so the answer becomes the value of one.
        return parse_json(f'{{"answer": {body}}}', _named(socket))["answer"]

    def _spoken(self, socket: str) -> str:
        """Return the usual API version, or the nearest one that the engine supports; "" when it does not say."""
        try:
            status, body = self._get(socket, "/version")
            reported = parse_json(body, _named(socket)) if status == 200 else {}
        except ObserveError:
            return ""
        newest = _numbers(reported.get("ApiVersion"))
        oldest = _numbers(reported.get("MinAPIVersion"))
        return _text(max(min(USUAL, newest), oldest or (0, 0))) if newest else ""

    def _get(self, socket: str, route: str) -> Tuple[int, str]:
        """Ask with HTTP/1.0, so that the answer is not chunked and ends with the connection."""
        try:
            answer = self._host.exchange(socket, f"GET {route} HTTP/1.0\r\nHost: localhost\r\n\r\n", self._seconds)
        except ObserveError as error:
            # systemd leaves the socket of an engine that was stopped for good.
            remedy = "restart the engine, or remove its socket if this node needs no containers"
            raise ObserveError(f"container engine at {error}; {remedy}") from error
        head, _, body = answer.partition("\r\n\r\n")
        words = head.partition("\r\n")[0].split()
        if len(words) < 2 or not words[0].startswith("HTTP/") or not words[1].isdecimal():
            raise ObserveError(f"{_named(socket)}: answers {shown(answer)!r}, which is not HTTP; is this a container engine's socket?")
        return int(words[1]), body


def _named(socket: str) -> str:
    return f"container engine at {socket}"


def _numbers(text: object) -> Optional[Tuple[int, int]]:
    """``1.44`` as (1, 44), because 1.9 is older than 1.10."""
    found = _VERSION.match(str(text))
    return (int(found.group(1)), int(found.group(2))) if found else None


def _text(version: Tuple[int, int]) -> str:
    return f"{version[0]}.{version[1]}"


def command_of(engine: str, host: Host) -> Tuple[str, ...]:
    """Return how the agent calls an engine. Podman sees only the networks of the folder that it is given."""
    if engine == "podman":
        with suppress(ConfigError, ObserveError):
            return engine, "--cni-config-dir", node_section("cni", host).get("config") or NETWORKS[find_agent().agent]
    return (engine,)


def has_docker_socket(host: Host) -> bool:
    """Would the command `docker` talk to Docker at its usual socket? podman-docker makes that a link, and answers in other shapes."""
    is_redirected = "DOCKER_HOST" in host.environ or "DOCKER_CONTEXT" in host.environ
    with suppress(ObserveError):
        return not is_redirected and stat.S_ISSOCK(host.mode(Path(DOCKER_SOCKET))) and not os.path.islink(DOCKER_SOCKET)
    return False


def inspect(engine: str, kind: str, name: str, host: Host) -> Any:
    """Return what the engine knows of a container, network or image; nothing if there is none, or the engine does not answer."""
    with suppress(ApplyError, ObserveError, ValueError, LookupError, TypeError):
        # The command `docker` takes twenty times the CPU of its question.
        if engine == "docker" and kind in ROUTES and has_docker_socket(host):
            return Engines(host, seconds=COMMAND_SECONDS).inspect(kind, name)
        return json.loads(host.run([*command_of(engine, host), kind, "inspect", name], COMMAND_SECONDS).out)[0]
    return {}
