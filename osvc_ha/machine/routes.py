"""Reads this node's routes, and changes its interfaces with `ip`."""

from __future__ import annotations

import json
from ipaddress import IPv4Network

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError

SECONDS = 15.0


def list_routes(host: Host) -> dict[IPv4Network, str]:
    """Map each IPv4 network that has a route to its interface."""
    rows = json.loads(host.run(["ip", "-4", "-json", "route", "show", "table", "all"], SECONDS).out or "[]")
    routes = {IPv4Network(row["dst"]): row.get("dev", "") for row in rows if row["dst"] != "default"}
    # A VPN replaces the default route by two halves.
    return {network: device for network, device in routes.items() if network.prefixlen > 1}


def run_ip(host: Host, *lines: str, namespace: str = "", program: str = "ip") -> None:
    """Run several commands of `ip` or `bridge`. ApplyError at the first one that fails."""
    done = host.run([program, *(("-netns", namespace) if namespace else ()), "-batch", "-"], SECONDS, "\n".join((*lines, "")))
    if done.code:
        raise ApplyError(f"{program}: {done.words}")
