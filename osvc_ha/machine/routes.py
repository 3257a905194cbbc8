"""Reads this node's routes, and changes its interfaces with `ip`."""

from __future__ import annotations

import json
from ipaddress import IPv4Network
from typing import Any

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ObserveError

SECONDS = 15.0
# The kinds of interface that VPNs make.
VPNS = ("wireguard", "tun", "xfrm", "vti", "vti6", "ovpn", "ovpn-dco")
# How `ip` begins the kernel's own refusal. For a route it means that no packet leaves, as while a mesh is down.
REFUSED = "RTNETLINK answers"


def ask_ip(host: Host, *words: str) -> list[dict[str, Any]]:
    """Return the entries that `ip` shows; none if the kernel refuses. With -details, Ubuntu's `ip` prints no JSON for a VXLAN."""
    done = host.run(["ip", "-json", *words], SECONDS)
    if done.code and REFUSED in done.err:
        return []
    try:
        entries: list[dict[str, Any]] = json.loads(done.out)
    except ValueError as error:
        raise ObserveError(f"`ip -json {' '.join(words)}` shows nothing: {done.words}; install a current iproute2") from error
    return entries


def list_vpns(host: Host) -> list[str]:
    """Return the interfaces that VPNs have made."""
    return [link["ifname"] for kind in VPNS for link in ask_ip(host, "link", "show", "type", kind) if link]


def list_routes(host: Host) -> dict[IPv4Network, str]:
    """Map each IPv4 network that has a route to its interface."""
    rows = ask_ip(host, "-4", "route", "show", "table", "all")
    routes = {IPv4Network(row["dst"]): row.get("dev", "") for row in rows if row["dst"] != "default"}
    # A VPN replaces the default route by two halves.
    return {network: device for network, device in routes.items() if network.prefixlen > 1}


def run_ip(host: Host, *lines: str, namespace: str = "", program: str = "ip") -> None:
    """Run several commands of `ip` or `bridge`. ApplyError at the first one that fails."""
    done = host.run([program, *(("-netns", namespace) if namespace else ()), "-batch", "-"], SECONDS, "\n".join((*lines, "")))
    if done.code:
        raise ApplyError(f"{program}: {done.words}")
