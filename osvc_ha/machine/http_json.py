"""One question to a server's API by plain HTTP, without the time that an HTTP library takes to import."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import Any

from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.planner.errors import ObserveError

SECONDS = 1.0


def get_json(address: str, route: str, host: Host) -> Any:
    """The answer at host:port; None when there is none, or not 200. By HTTP 1.0, so that the answer ends with the connection."""
    seconds = distance.allow(SECONDS, 3, address.rpartition(":")[0])
    with suppress(ObserveError, ValueError, RecursionError):
        answer = host.exchange(address, f"GET {route} HTTP/1.0\r\nHost: {address}\r\n\r\n", seconds)
        head, _, body = answer.partition("\r\n\r\n")
        return json.loads(body) if " 200 " in head.partition("\r\n")[0] else None
    return None
