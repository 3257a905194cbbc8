"""Calls to a server's JSON API by HTTP or HTTPS. requests would add more than half to the cost of a status check."""

from __future__ import annotations

import contextlib
import json
import socket
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import IO, Any, NamedTuple
from urllib.parse import urlsplit

from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.machine.connect import reach
from osvc_ha.machine.tls import client_context
from osvc_ha.planner.errors import ObserveError
from osvc_ha.planner.values import Tls

SECONDS = 1.5
LARGEST = 16 * 1024 * 1024


class Closed(ObserveError):
    """The node is there, and nothing listens on the port."""


@dataclass(frozen=True)
class Login:
    """Holds a user of a server. How to log in is for the module of that server to know."""

    user: str
    password: str = field(repr=False)


class Api(NamedTuple):
    """One server. url: without a path. seconds: for each wait, beside the time on the network."""

    url: str
    tls: Tls = Tls()
    seconds: float = SECONDS
    login: Login | None = None

    def call(self, method: str, route: str, body: object = None, headers: Mapping[str, str] | None = None) -> tuple[int, dict[str, Any]]:
        """Return the status and the object in the answer. ObserveError when there is none."""
        with self.stream(method, route, body, headers) as (status, answer):
            text = answer.read(LARGEST)
        with contextlib.suppress(ValueError, RecursionError):
            found = json.loads(text)
            if isinstance(found, dict):
                return status, found
        raise ObserveError(f"{self.url}{route}: answers {status} {text[:80].decode(errors='replace')!r}")

    @contextlib.contextmanager
    def stream(self, method: str, route: str, body: object, headers: Mapping[str, str] | None = None) -> Iterator[tuple[int, IO[bytes]]]:
        """Yield the status, and the answer as it arrives."""
        # Not at the top: it is slow to import, and a stopped server is not asked.
        from osvc_ha.machine import http_client

        place = urlsplit(self.url)
        host = place.hostname or ""
        # An answer of etcd needs a round trip among its members, too.
        seconds = distance.allow(self.seconds, 3, host)
        try:
            context = client_context(*self.tls) if place.scheme == "https" else None
            with contextlib.ExitStack() as ends:
                peer = ends.enter_context(reach(host, place.port or (443 if context else 80), seconds))
                # The headers and the body are two writes, and the second must not wait for a round trip.
                peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                peer = ends.enter_context(context.wrap_socket(peer, server_hostname=host)) if context else peer
                sent = None if body is None else json.dumps(body).encode()
                answer = ends.enter_context(http_client.send(peer, place.netloc, method, route, headers or {}, sent))
                yield answer.status, answer
        except ConnectionRefusedError as error:
            raise Closed(f"{self.url}: {error.strerror}") from error
        except FileNotFoundError as error:
            raise ObserveError(f"{self.url}: a file for TLS is missing: {' '.join(dict.fromkeys(filter(None, self.tls)))}") from error
        except http_client.ERRORS as error:
            distance.note_silence(host)
            raise ObserveError(f"{self.url}: {error}") from error


GET_SECONDS = 1.0


def get_json(address: str, route: str, host: Host, headers: Mapping[str, str] | None = None) -> Any:
    """Ask host:port by plain HTTP. None without an answer, or when its status is not 200."""
    seconds = distance.allow(GET_SECONDS, 3, address.rpartition(":")[0])
    with suppress(ObserveError, ValueError, RecursionError):
        status, body = host.request(address, "GET", route, seconds, headers)
        return json.loads(body) if status == 200 else None
    return None
