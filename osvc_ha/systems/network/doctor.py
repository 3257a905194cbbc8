"""What ``osvc-ha doctor`` checks for a project's network: its tunnels encrypt nothing."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from ipaddress import ip_address
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.routes import SECONDS
from osvc_ha.planner.errors import HaError
from osvc_ha.plugins.findings import Finding, ok, unknown, warn
from osvc_ha.systems.network.config import ADDRESSES

# The kinds of interface that VPNs make.
VPNS = ("wireguard", "tun", "xfrm", "vti", "vti6", "ovpn", "ovpn-dco")


def examine(resources: Iterable[Mapping[str, str]], agent: str, host: Host) -> Finding | None:
    """Do the containers' packets reach another node by a public address, and not through a VPN?"""
    try:
        files = (host.read(Path(keywords["directory"], ADDRESSES)) or "{}" for keywords in resources)
        public = {node: address for text in files for node, address in json.loads(text).items() if ip_address(address).is_global}
        exposed = [f"{node} ({address})" for node, address in sorted(public.items()) if _is_unencrypted(address, host)]
    except (HaError, ValueError, LookupError) as error:
        return unknown(f"the routes to the other nodes cannot be read: {error}")
    if exposed:
        fix = "om node set --kw labels.osvc_ha_address=<its address in a VPN>  # on every node"
        return warn(f"the containers' packets to {' and '.join(exposed)} cross a public network unencrypted", fix)
    return ok("the containers' packets take a VPN or a private network")


def _is_unencrypted(address: str, host: Host) -> bool:
    device = json.loads(host.run(["ip", "-json", "route", "get", address], SECONDS).out)[0]["dev"]
    link = json.loads(host.run(["ip", "-json", "-details", "link", "show", "dev", device], SECONDS).out)[0]
    return device != "lo" and link.get("linkinfo", {}).get("info_kind") not in VPNS
