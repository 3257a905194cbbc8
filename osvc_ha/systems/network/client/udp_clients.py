"""Lets the clients of a project's published UDP ports follow a change of its rules. machine/flows.py says why they would not."""

from __future__ import annotations

from ipaddress import ip_address

from osvc_ha.cluster.networks import UDP
from osvc_ha.machine.flows import forget_flows_past, forget_flows_to
from osvc_ha.systems.network.state import Desired
from osvc_ha.systems.network.state.visitors import RELAYS


def redirect_clients(desired: Desired) -> None:
    """Lead those who have been sending to a published port as the new rules do."""
    containers = _map_ports(desired)
    if not containers:
        return
    import psutil

    own = {one.address for interface in psutil.net_if_addrs().values() for one in interface}
    for port, container in containers.items():
        forget_flows_past(container, port, lambda called: called in own or ip_address(called) in RELAYS)


def release_clients(desired: Desired) -> None:
    """Let them reach whoever has the port next, such as Compose."""
    for container in {*_map_ports(desired).values()}:
        forget_flows_to(container)


def _map_ports(desired: Desired) -> dict[int, str]:
    return {port.outer: address for address, ports in desired.open_ports.items() for port in ports if port.protocol == UDP}
