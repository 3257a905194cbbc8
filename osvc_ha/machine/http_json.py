"""One question to a server's API by plain HTTP, without the time that an HTTP library takes to import."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import Any

from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.planner.errors import ObserveError

GET_SECONDS = 1.0


def get_json(address: str, route: str, host: Host) -> Any:
    """Ask host:port by plain HTTP. None without an answer, or when its status is not 200."""
    seconds = distance.allow(GET_SECONDS, 3, address.rpartition(":")[0])
    with suppress(ObserveError, ValueError, RecursionError):
        status, body = host.request(address, "GET", route, seconds)
        return json.loads(body) if status == 200 else None
    return None
