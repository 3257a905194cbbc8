"""Reads from an engine's socket without the SDK, whose import would double the cost of a status check."""

from __future__ import annotations

import os
import re
import stat
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.parse import quote

from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.reading import parse_json
from osvc_ha.host import Host
from osvc_ha.planner.errors import ObserveError

DOCKER_SOCKET = "/var/run/docker.sock"
# The API version of Docker 20.10, which Podman 3 and later support too. Docker 29 requires a newer one, and names it.
USUAL = (1, 41)
REFUSED = frozenset({400, 404})
_VERSION = re.compile(r"(\d+)\.(\d+)\Z")
# The kind of an object -> where Docker's API describes it.
ROUTES = {"container": "/containers/{}/json", "network": "/networks/{}", "image": "/images/{}/json"}


class Reader:
    """Asks one socket, and remembers the version of its API. Each failure is an ObserveError."""

    def __init__(self, socket: str, host: Host, seconds: float) -> None:
        self.title = f"container engine at {socket}"
        self._socket = socket
        self._host = host
        self._seconds = seconds
        self._version = _spell_version(USUAL)

    def inspect(self, kind: str, name: str) -> Any:
        """Return what the engine knows of a container, network or image."""
        return self.ask(ROUTES[kind].format(quote(name, safe="/:@")))

    def ask(self, route: str) -> Any:
        """Return the parsed answer. Tries the API version that worked last, then one that the engine supports."""
        status, body = self._get(f"/v{self._version}{route}")
        if status in REFUSED:
            version = self._choose_version()
            if version and version != self._version:
                self._version = version
                status, body = self._get(f"/v{version}{route}")
        if status != 200:
            raise ObserveError(f"{self.title}: HTTP {status}: {shown(body.strip())}")
        # parse_json accepts only objects, so the answer becomes the value of one.
        return parse_json(f'{{"answer": {body}}}', self.title)["answer"]

    def _choose_version(self) -> str | None:
        """Return the usual API version, or the nearest one that the engine supports; None when it does not say."""
        try:
            status, body = self._get("/version")
            reported = parse_json(body, self.title) if status == 200 else {}
        except ObserveError:
            return None
        newest = _parse_version(reported.get("ApiVersion"))
        oldest = _parse_version(reported.get("MinAPIVersion"))
        return _spell_version(max(min(USUAL, newest), oldest or (0, 0))) if newest else None

    def _get(self, route: str) -> tuple[int, str]:
        """Ask with HTTP/1.0, so that the answer is not chunked and ends with the connection."""
        try:
            answer = self._host.exchange(self._socket, f"GET {route} HTTP/1.0\r\nHost: localhost\r\n\r\n", self._seconds)
        except ObserveError as error:
            # systemd leaves the socket of an engine that was stopped for good.
            remedy = "restart the engine, or remove its socket if this node needs no containers"
            raise ObserveError(f"container engine at {error}; {remedy}") from error
        head, _, body = answer.partition("\r\n\r\n")
        words = head.partition("\r\n")[0].split()
        if len(words) < 2 or not words[0].startswith("HTTP/") or not words[1].isdecimal():
            raise ObserveError(f"{self.title}: answers {shown(answer)!r}, which is not HTTP; is this a container engine's socket?")
        return int(words[1]), body


def _parse_version(text: object) -> tuple[int, int] | None:
    """Return ``1.44`` as (1, 44), because 1.9 is older than 1.10."""
    found = _VERSION.match(str(text))
    return (int(found.group(1)), int(found.group(2))) if found else None


def _spell_version(version: tuple[int, int]) -> str:
    return f"{version[0]}.{version[1]}"


def has_docker_socket(host: Host) -> bool:
    """Would the command `docker` talk to Docker at its usual socket? podman-docker makes that a link, and answers in other shapes."""
    is_redirected = "DOCKER_HOST" in host.environ or "DOCKER_CONTEXT" in host.environ
    with suppress(ObserveError):
        return not is_redirected and stat.S_ISSOCK(host.mode(Path(DOCKER_SOCKET))) and not os.path.islink(DOCKER_SOCKET)
    return False
