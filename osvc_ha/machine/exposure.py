"""Finds the nodes to which this node's packets cross a public network unencrypted. Only the routes are read, and no packet is sent."""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import ip_address
from typing import NamedTuple

from osvc_ha.cluster.addresses import LABEL, is_address
from osvc_ha.cluster.agent_words import spelled
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.routes import SECONDS, ask_ip, list_vpns


class Exposure(NamedTuple):
    """Describes the unencrypted traffic of this node. found: one sentence. remedy: a command."""

    found: str
    remedy: str


def find_exposure(cluster: Cluster, host: Host) -> Exposure | None:
    """Return the traffic that crosses a public network outside of a VPN; None without any. HaError when the routes cannot be read."""
    exposed = []
    for name, node in sorted(cluster.nodes.items()):
        written = node.address or cluster.resolved.get(name)
        if name == cluster.local or not written:
            continue
        for address in _list_public_addresses(written, host):
            if device := _find_plain_device(address, host):
                exposed.append(f"{name} ({address}, by {device})")
    if not exposed:
        return None
    found = f"the traffic from {cluster.local} to {' and '.join(exposed)} crosses a public network unencrypted"
    return Exposure(found, _spell_remedy(cluster.agent, cluster.nodes))


def _spell_remedy(agent: str, nodes: Iterable[str]) -> str:
    if agent == "2.1":
        label = spelled(agent, "node_set", f"labels.{LABEL}=ADDRESS")
        return f"{label}  # on every node, after you have set up a VPN, with the node's address in it"
    return " ".join(("osvc-ha init", *(f"root@{name}" for name in sorted(nodes))))


def _list_public_addresses(written: str, host: Host) -> list[str]:
    """A node's label may be a host name, and a client may choose any of its addresses."""
    addresses = {written}
    if not is_address(written):
        lines = host.run(["getent", "ahosts", "--", written], SECONDS).out.splitlines()
        addresses = {line.split()[0] for line in lines}
    return sorted(address for address in addresses if ip_address(address).is_global)


def _find_plain_device(address: str, host: Host) -> str | None:
    """Return the interface by which packets to an address leave this machine; None if it is a VPN's, or if none leave."""
    device = next((route.get("dev") for route in ask_ip(host, "route", "get", address)), None)
    return None if device in (None, "lo") or device in list_vpns(host) else device
