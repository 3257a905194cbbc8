"""What ``osvc-ha doctor`` checks for HAProxy, besides its version."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.plugins.findings import Finding, warn
from osvc_ha.systems.haproxy import SYSTEM
from osvc_ha.systems.haproxy.client.process import master_socket_error


def examine(resources: Iterable[Mapping[str, str]], agent: str, host: Host) -> Finding | None:
    """Can osvc_ha tell the older workers that a server has left, where systemd or a container runs HAProxy?"""
    for keywords in resources:
        try:
            reason = master_socket_error(SYSTEM.parse({name: value for name, value in keywords.items() if name != "path"}), host)
        except ConfigError:
            # The resource's own status reports the wrong keyword.
            continue
        if reason:
            return warn(reason, "systemctl edit haproxy  # as in docs/systems/haproxy.md")
    return None
