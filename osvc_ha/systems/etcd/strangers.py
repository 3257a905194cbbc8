"""Does etcd answer somebody without a certificate?"""

from __future__ import annotations

from osvc_ha.host import Host
from osvc_ha.machine.http_api import get_json
from osvc_ha.planner.values import joined


def answers(server: str, address: str, port: int, host: Host) -> bool:
    """Ask for its version in plain text."""
    return get_json(joined(address, port), "/version", host) is not None
