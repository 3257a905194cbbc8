"""What a node does for the mesh: it tells of its network, takes a mesh, starts it at a boot, and tries its links."""

from __future__ import annotations

import shutil
import socket
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from osvc_ha.admin.install.places import find_places
from osvc_ha.admin.setup import trust
from osvc_ha.admin.setup.addresses import Network
from osvc_ha.agents.sockets import local_name
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.agents.sources.surroundings import resolve_addresses
from osvc_ha.cluster.addresses import address_of, is_address
from osvc_ha.cluster.agent_words import UNITS
from osvc_ha.cluster.mesh import DEVICE, MTU, Mesh, NodeMesh, Stage
from osvc_ha.host import Host
from osvc_ha.machine import firewall, mesh_tunnel
from osvc_ha.machine.interfaces import read_interface
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import answerable
from osvc_ha.machine.routes import SECONDS, ask_ip, list_routes, list_vpns
from osvc_ha.machine.units import control_units, write_unit
from osvc_ha.planner.errors import ApplyError

UNIT = "osvc-ha-mesh.service"
# Stays up to the end of a shutdown, for the handovers. With the kernel's WireGuard, no process is left after the start.
UNIT_TEXT = """# Written by `osvc-ha init`.
[Unit]
Description=The mesh between the nodes of osvc_ha
DefaultDependencies=no
After=local-fs.target systemd-modules-load.service systemd-sysctl.service systemd-tmpfiles-setup-dev.service
Wants=network-pre.target
Before=network-pre.target
StartLimitIntervalSec=0

[Service]
Type=forking
RemainAfterExit=yes
ExecStart={program} start-mesh
Restart=on-failure
RestartSec=100ms
RestartSteps=5
RestartMaxDelaySec=10s
OOMScoreAdjust=-1000

[Install]
WantedBy=multi-user.target
"""
DROP_IN = f"{UNITS['3']}.service.d/osvc-ha-mesh.conf"
# No agent starts without the rules. And cloud-init may have written /etc/hosts anew since the mesh's start.
DROP_IN_TEXT = f"""# Written by `osvc-ha init`.
[Unit]
Wants={UNIT}
After={UNIT}

[Service]
ExecStartPre={{program}} start-mesh --only-rules
"""
# The headers of IPv6 and ICMP.
PING_BYTES = MTU - 48
# For documentation, so no packet would reach a machine there, and only the default route leads to them.
FAR_ADDRESSES = ("192.0.2.1", "2001:db8::1")


@answerable
def read_network(host: Host, is_joined: bool) -> Network:
    """Return what the choice of the mesh needs, and make this node's keys."""
    links = ask_ip(host, "address", "show")
    first = {link["ifname"]: one["local"] for link in links for one in reversed(link["addr_info"]) if one.get("family") == "inet"}
    is_carried = is_joined and firewall.read_mesh(host) is None
    address, resolved = _read_present_addresses(host) if is_carried else ("", "")
    return Network(
        key=mesh_tunnel.read_public_key(host),
        outward=_find_outward_address(host),
        routes=() if firewall.read_mesh(host) else tuple(map(str, list_routes(host))),
        interfaces=first,
        vpns=tuple(list_vpns(host)),
        address=address,
        resolved=resolved,
        ssh_key=trust.read_public_key(host),
        ssh_port=trust.read_port(host),
    )


@answerable
def take_mesh(host: Host, mesh: Mesh) -> None:
    """Store the mesh, and put it into force, now and at each boot."""
    uplinks = _list_uplinks(mesh, host)
    routes = (row for version in ("-4", "-6") for row in ask_ip(host, version, "route", "show") if row.get("dev") in uplinks)
    neighbours = sorted({row["dst"] for row in routes if row["dst"] != "default"})
    node = NodeMesh(mesh, local_name(), tuple(uplinks), tuple(neighbours))
    before = firewall.read_mesh(host)
    if node != before:
        if before and not before.mesh.vpn and (mesh.vpn or before.address != node.address):
            mesh_tunnel.end_tunnel(before, host)
        firewall.store_mesh(node, host)
    program = find_places().program
    is_changed = write_unit(UNIT, UNIT_TEXT.format(program=program), host)
    if write_unit(DROP_IN, DROP_IN_TEXT.format(program=program), host) or is_changed:
        control_units(host, "enable", UNIT)
    _open_ufw(mesh, host)
    if not mesh.vpn and read_interface(DEVICE) is None:
        # wireguard-go has to be the unit's process.
        control_units(host, "restart", UNIT)
    else:
        start_mesh(host, only_rules=False)


def start_mesh(host: Host, only_rules: bool) -> None:
    """Put the stored mesh into force. The rules come first, so that a tunnel that fails leaves nothing open."""
    node = firewall.read_mesh(host)
    if node is None:
        return
    firewall.restore_rules(host)
    if not only_rules and not node.mesh.vpn:
        mesh_tunnel.start_tunnel(node, host)
        firewall.restore_rules(host)
    if node.mesh.stage is not Stage.TRYING:
        mesh_tunnel.write_hosts({name: member.address for name, member in node.mesh.members.items()}, host)


def end_mesh(host: Host) -> None:
    """Remove the mesh from a server that is no node any more."""
    node = firewall.read_mesh(host)
    if node is None:
        return
    control_units(host, "disable", "--now", UNIT)
    for name in (UNIT, DROP_IN):
        write_unit(name, None, host)
    if not node.mesh.vpn:
        mesh_tunnel.end_tunnel(node, host)
    mesh_tunnel.write_hosts({node.local: "127.0.1.1"}, host)
    firewall.store_mesh(None, host)
    host.remove(mesh_tunnel.KEY)


@answerable
def try_links(host: Host, ssh_ports: Mapping[str, int], seconds: float) -> dict[str, str]:
    """Return why each other node is not reached through the mesh; nothing of those that are."""
    node = firewall.read_mesh(host)
    assert node is not None
    port = f"UDP port {node.mesh.port}"

    def explain_fault(name: str) -> str:
        peer = node.peers[name]
        if not host.wait(lambda: _answers_ping(peer.address, host), seconds, 0.2):
            if node.mesh.vpn:
                return f"{peer.address} answers no ping of {MTU} bytes; check the VPN, and the firewalls on {node.mesh.vpn}"
            if peer.key not in mesh_tunnel.list_greeted_keys(host):
                return f"{port} of {peer.endpoint} does not answer; open it in the firewalls of both servers and their providers"
            return f"no ping of {MTU} bytes passes; check that {port} is open, and that the firewalls accept the interface {DEVICE}"
        if node.mesh.stage is not Stage.TRYING and not _accepts_connection(peer.address, ssh_ports[name], seconds):
            return f"ssh does not answer at {peer.address}; let its sshd listen there, and its firewall accept {node.mesh.vpn or DEVICE}"
        return ""

    return {name: fault for name, fault in of_each(explain_fault, node.peers).items() if fault}


def _answers_ping(address: str, host: Host) -> bool:
    return not host.run(["ping", "-n", "-c", "1", "-W", "1", "-M", "do", "-s", str(PING_BYTES), address], SECONDS).code


def _accepts_connection(address: str, port: int, seconds: float) -> bool:
    with suppress(OSError), socket.create_connection((address, port), seconds):
        return True
    return False


def _find_outward_address(host: Host) -> str:
    routes = (row for address in FAR_ADDRESSES for row in ask_ip(host, "route", "get", address))
    return next((str(row["prefsrc"]) for row in routes if "prefsrc" in row), "")


def _list_uplinks(mesh: Mesh, host: Host) -> list[str]:
    """Return the network cards, and whatever else has a default route. Containers have neither."""
    routed = {row.get("dev") for version in ("-4", "-6") for row in ask_ip(host, version, "route", "show", "default")}
    names = (str(link["ifname"]) for link in ask_ip(host, "link", "show"))
    return sorted(name for name in names if name != mesh.vpn and (name in routed or Path("/sys/class/net", name, "device").exists()))


def _read_present_addresses(host: Host) -> tuple[str, str]:
    """Return the address by which the stores know this node, and the one by which the agents do."""
    cluster = Source(None, "", host).read()
    address = address_of(cluster.node(cluster.local), cluster.resolved)
    if not is_address(address):
        address = resolve_addresses([address], host).get(address, "")
    try:
        found = {str(row[4][0]) for row in socket.getaddrinfo(cluster.local, None)}
    except OSError:
        return address, ""
    return address, address if address in found else min(found)


def _open_ufw(mesh: Mesh, host: Host) -> None:
    """Also while ufw is off, so that turning it on does not split the cluster."""
    if shutil.which("ufw") is None:
        return
    rules = [f"allow in on {mesh.vpn}"] if mesh.vpn else [f"allow {mesh.port}/udp", f"allow in on {DEVICE}"]
    added = host.run(["ufw", "show", "added"], SECONDS).out.splitlines()
    for rule in rules:
        if f"ufw {rule}" not in added and (done := host.run(["ufw", *rule.split()], SECONDS)).code:
            raise ApplyError(f"ufw {rule}: {done.words}")
