"""This node's end of the mesh: its key, its address, WireGuard's device, and the other nodes' names."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from ipaddress import ip_network
from pathlib import Path

from osvc_ha.cluster.mesh import DEVICE, MTU, NodeMesh, render_hosts, render_tunnel
from osvc_ha.host import Host
from osvc_ha.machine.interfaces import read_interface
from osvc_ha.machine.output import note
from osvc_ha.machine.routes import SECONDS, run_ip
from osvc_ha.planner.errors import ApplyError

KEY = Path("/etc/osvc_ha/mesh.key")
HOSTS = Path("/etc/hosts")


def read_public_key(host: Host) -> str:
    """Return this node's public key. The first call makes the private one, which never leaves the node."""
    if not host.read(KEY):
        host.replace(KEY, _run_wg(["genkey"], host), 0o600)
    return _run_wg(["pubkey"], host, _read_private_key(host)).strip()


def start_tunnel(node: NodeMesh, host: Host) -> None:
    """Make the device unless it exists, and give it the present peers. Those that stay keep their sessions."""
    # On loopback too, so that servers keep their address while wireguard-go restarts.
    run_ip(host, f"address replace {node.address} dev lo")
    if read_interface(DEVICE) is None:
        _make_device(host)
    _run_wg(["syncconf", DEVICE, "/dev/stdin"], host, render_tunnel(node, _read_private_key(host)))
    run_ip(host, f"address replace {node.address} dev {DEVICE}", f"link set {DEVICE} mtu {MTU} up")


def end_tunnel(node: NodeMesh, host: Host) -> None:
    """Remove the device, the address and the key."""
    host.run(["ip", "link", "delete", DEVICE], SECONDS)
    host.run(["ip", "address", "delete", str(ip_network(node.address)), "dev", "lo"], SECONDS)
    host.remove(KEY)


def list_greeted_keys(host: Host) -> set[str]:
    """Return the public keys of the peers with which a handshake has succeeded."""
    rows = map(str.split, _run_wg(["show", DEVICE, "latest-handshakes"], host).splitlines())
    return {key for key, seconds in rows if seconds != "0"}


def write_hosts(addresses: Mapping[str, str], host: Host) -> None:
    """Let these names, and no others of ours, resolve to these addresses."""
    text = host.read(HOSTS) or ""
    wanted = render_hosts(text, addresses)
    if wanted != text:
        host.replace(HOSTS, wanted, 0o644)


def _make_device(host: Host) -> None:
    if not host.run(["ip", "link", "add", DEVICE, "type", "wireguard"], SECONDS).code:
        return
    done = host.run(["wireguard-go", DEVICE], SECONDS)
    if done.code:
        raise ApplyError(f"this kernel has no WireGuard, and wireguard-go does not start: {done.words}; it needs /dev/net/tun")


def _read_private_key(host: Host) -> str:
    key = (host.read(KEY) or "").strip()
    if not key:
        raise ApplyError(f"{KEY}: is missing; `osvc-ha init` makes a new one")
    note(key)
    return key


def _run_wg(words: Sequence[str], host: Host, text: str = "") -> str:
    done = host.run(["wg", *words], SECONDS, text)
    if done.code:
        raise ApplyError(f"wg {words[0]}: {done.words}")
    return done.out
