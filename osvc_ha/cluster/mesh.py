"""The mesh that carries the traffic between the nodes, as a value, and the texts that follow from it. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from osvc_ha.planner.records import Format

DEVICE = "osvc-ha"
PORT = 1239
# With WireGuard's headers, this fits every path of 1360 bytes.
MTU = 1280
# Keeps the way through a NAT open.
KEEPALIVE_SECONDS = 15
HOSTS_MARK = "# osvc_ha"


class Stage(StrEnum):
    """How far a new mesh has come. Nodes in neighbouring stages understand each other, so a cluster serves throughout."""

    TRYING = "trying"
    """Only pings take the tunnel."""
    CARRYING = "carrying"
    """All traffic takes the tunnel, and a node still accepts what comes the open way."""
    CLOSED = "closed"


@dataclass(frozen=True)
class Member:
    """A node. address: the one that the cluster knows it by. endpoint: where the others reach its tunnel. key: its public one."""

    address: str
    endpoint: str = ""
    key: str = ""


@dataclass(frozen=True)
class Mesh:
    """What all nodes agree on. subnet: has the addresses of new nodes. vpn: the interface of the user's own VPN, in place of WireGuard.

    former: the addresses of removed nodes, by name. A group that has not forgotten such a member would send its password there.
    serial: counts the changes, so that a repeated command finds the newest one.
    """

    members: Mapping[str, Member]
    subnet: str = ""
    port: int = PORT
    vpn: str = ""
    stage: Stage = Stage.TRYING
    former: Mapping[str, str] = field(default_factory=dict)
    serial: int = 0


@dataclass(frozen=True)
class NodeMesh:
    """What a node stores. uplinks: its interfaces to the outside. neighbours: the networks that have a route through those."""

    mesh: Mesh
    local: str
    uplinks: tuple[str, ...] = ()
    neighbours: tuple[str, ...] = ()

    @property
    def address(self) -> str:
        """This node's address in the cluster."""
        return self.mesh.members[self.local].address

    @property
    def peers(self) -> dict[str, Member]:
        """The other nodes."""
        return {name: member for name, member in sorted(self.mesh.members.items()) if name != self.local}


FORMAT = Format(NodeMesh, 1)


def render_tunnel(node: NodeMesh, private_key: str) -> str:
    """Return the configuration for `wg`."""
    lines = ["[Interface]", f"PrivateKey = {private_key}", f"ListenPort = {node.mesh.port}"]
    for peer in node.peers.values():
        endpoint = f"[{peer.endpoint}]" if ":" in peer.endpoint else peer.endpoint
        lines += ["[Peer]", f"PublicKey = {peer.key}", f"AllowedIPs = {peer.address}", f"Endpoint = {endpoint}:{node.mesh.port}"]
        lines.append(f"PersistentKeepalive = {KEEPALIVE_SECONDS}")
    return "\n".join((*lines, ""))


def render_hosts(text: str, addresses: Mapping[str, str]) -> str:
    """Return /etc/hosts with these addresses, and no others, for these names. The agent sends its heartbeats by name."""
    lines = []
    for line in text.splitlines():
        entry, mark, comment = line.partition("#")
        address, *names = entry.split() or [""]
        kept = [name for name in names if name.lower() not in addresses]
        if line.endswith(HOSTS_MARK) or (names and not kept):
            continue
        lines.append(line if kept == names else f"{address} {' '.join(kept)} {mark}{comment}".rstrip())
    lines += [f"{address} {name} {HOSTS_MARK}" for name, address in sorted(addresses.items())]
    return "\n".join((*lines, ""))
