"""Opens this node's container engines as the agent calls them.

The client is imported where it is opened, because most status checks that load this module ask no engine.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from osvc_ha.agents.om import node_section
from osvc_ha.agents.sockets import find_agent
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError, ObserveError

if TYPE_CHECKING:
    from osvc_ha.machine.engine.client import Engine

SECONDS = 60.0
# Agent -> the default of its keyword cni.config.
NETWORKS = {"2.1": "/opt/cni/net.d", "3": "/var/lib/opensvc/cni/net.d"}


def open_engine(name: str, host: Host, seconds: float = SECONDS) -> Engine:
    """Return an engine that imports no SDK. It is for checks, starts, stops and the node process."""
    from osvc_ha.machine.engine.client import Engine
    from osvc_ha.machine.engine.values import PODMAN

    return Engine(name, host, seconds, _locate_networks(host) if name == PODMAN else None)


def open_engine_for_command(name: str, host: Host, seconds: float = SECONDS) -> Engine:
    """Return an engine for a person's command. Docker at its usual socket is called by its SDK."""
    from osvc_ha.machine.engine.reader import has_docker_socket
    from osvc_ha.machine.engine.sdk import Docker
    from osvc_ha.machine.engine.values import DOCKER

    return Docker(host, seconds) if name == DOCKER and has_docker_socket(host) else open_engine(name, host, seconds)


def _locate_networks(host: Host) -> str | None:
    """Return the agent's folder of networks; None without an agent. Podman sees only those of the folder that it is given."""
    with suppress(ConfigError, ObserveError):
        return node_section("cni", host).get("config") or NETWORKS[find_agent().agent]
    return None
