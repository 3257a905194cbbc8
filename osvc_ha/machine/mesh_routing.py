"""Puts the mesh's routes and rules into force on this node. cluster/mesh_rules.py says which, and firewall.py when."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from ipaddress import ip_address, ip_network
from pathlib import Path

from osvc_ha.cluster.mesh import DEVICE, NodeMesh
from osvc_ha.cluster.mesh_rules import Closed, list_filters, list_routing, list_tunnel_routes
from osvc_ha.host import Host
from osvc_ha.machine import chains
from osvc_ha.machine.interfaces import read_interface
from osvc_ha.machine.routes import SECONDS
from osvc_ha.planner.errors import ApplyError

# What `ip` was last given, for each version of IP. It lists rules in words that differ between its releases.
APPLIED = Path("/run/osvc_ha/mesh")
CHAIN = "mesh"
LOOSE = "2"
# `ip` says the last after each of the others.
HARMLESS = ("File exists", "No such file or directory", "No such process", "Cannot find device", "Command failed")


def enforce_routing(node: NodeMesh | None, closed: Sequence[Closed], host: Host) -> None:
    """Add what is missing, and then remove what is no longer wanted. None removes all. ApplyError when `ip` or iptables refuses."""
    for version in chains.list_versions():
        wanted = list_routing(node, closed, version) if node else []
        if node and not node.mesh.vpn and _has_tunnel(host):
            wanted += list_tunnel_routes(node, version)
        file = APPLIED / f"ipv{version}"
        applied = (host.read(file) or "").splitlines()
        obsolete = [line for line in reversed(applied) if line not in wanted]
        _run_batch([*_add_verb("add", wanted), *_add_verb("del", obsolete)], version, host)
        if wanted != applied:
            host.replace(file, "\n".join(wanted))
    if node and not node.mesh.vpn:
        _loosen_source_check(node)
    filters = {(version, "PREROUTING"): list_filters(node, version) if node else [] for version in chains.PROGRAMS}
    chains.write_chains({CHAIN: filters}, host)


def _loosen_source_check(node: NodeMesh) -> None:
    """Where the tunnel carries public addresses, a strict check drops a peer's ARP, and all traffic between two stages."""
    is_carried = any(ip_address(member.address) not in ip_network(node.mesh.subnet) for member in node.mesh.members.values())
    for interface in (DEVICE, *node.uplinks) if is_carried else ():
        # At a boot, an interface may not exist yet.
        with suppress(FileNotFoundError):
            Path("/proc/sys/net/ipv4/conf", interface, "rp_filter").write_text(LOOSE)


def _has_tunnel(host: Host) -> bool:
    """A route needs a device that is up."""
    return read_interface(DEVICE) is not None and bool(host.run(["ip", "link", "show", "dev", DEVICE, "up"], SECONDS).out)


def _add_verb(verb: str, lines: Iterable[str]) -> list[str]:
    return [line.replace(" ", f" {verb} ", 1) for line in lines]


def _run_batch(lines: Sequence[str], version: int, host: Host) -> None:
    done = host.run(["ip", f"-{version}", "-force", "-batch", "-"], SECONDS, "\n".join((*lines, "")))
    errors = [line for line in done.err.splitlines() if not any(words in line for words in HARMLESS)]
    if errors:
        raise ApplyError(f"ip: {errors[0]}; the mesh needs root, and a kernel with policy routing")
