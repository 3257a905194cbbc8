"""Chooses each node's address and endpoint, and so the mesh. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from ipaddress import IPv4Network, ip_address, ip_network

from osvc_ha.admin.setup.plan import Plan
from osvc_ha.cluster.addresses import LABEL, is_loopback
from osvc_ha.cluster.mesh import Member, Mesh, Stage
from osvc_ha.planner.errors import ConfigError

# Outside of Docker's pools and of Tailscale's range. The second is for providers that route all of 10.0.0.0/8.
POOLS = ("10.213.0.0/16", "198.19.0.0/16")
SUBNET_LENGTH = 24


@dataclass(frozen=True)
class Network:
    """Describes a server's network. key: its public one for WireGuard. outward: the address from which it reaches the internet.

    routes: its IPv4 networks. interfaces: name -> the first IPv4 address. vpns: those that are tunnels.
    address: the one that its cluster knows it by. resolved: the one of its name, by which the agents call it.
    ssh_key: root's public key for the other nodes. ssh_port: that of its sshd.
    """

    key: str = ""
    outward: str = ""
    routes: tuple[str, ...] = ()
    interfaces: Mapping[str, str] = field(default_factory=dict)
    vpns: tuple[str, ...] = ()
    address: str = ""
    resolved: str = ""
    ssh_key: str = ""
    ssh_port: int = 22


def choose_mesh(plan: Plan, networks: Mapping[str, Network], reached_at: Mapping[str, str]) -> Mesh:
    """Return the mesh of these nodes. reached_at: the address of our ssh connection to each, if we have one of our own.

    A node keeps its address for ever, because the stores' members know each other by it.
    """
    before = plan.mesh
    vpn = plan.vpn or ("" if before else _find_used_vpn(plan, networks))
    if before is None or before.vpn != vpn:
        before = Mesh({}, "" if vpn else _choose_subnet(networks), vpn=vpn, serial=before.serial if before else 0)
    free = _list_free_addresses(before)
    members = {}
    for name, network in networks.items():
        known = before.members.get(name)
        if vpn and not (known and name not in plan.joining):
            members[name] = Member(_find_vpn_address(name, network, vpn))
        elif vpn and known:
            members[name] = known
        else:
            address = known.address if known else _find_present_address(name, network) or next(free)
            members[name] = Member(address, _choose_endpoint(network, reached_at.get(name, ""), known, address), network.key)
    _refuse_unfit(members, before, networks)
    gone = {**before.former, **{name: member.address for name, member in before.members.items()}}
    used = {member.address for member in members.values()}
    former = {name: address for name, address in gone.items() if address not in used}
    return count_change(before, replace(before, members=members, former=former, port=plan.port))


def drop_member(mesh: Mesh, name: str) -> Mesh:
    """Return the mesh without a node."""
    if name not in mesh.members:
        return mesh
    members = {other: member for other, member in mesh.members.items() if other != name}
    return count_change(mesh, replace(mesh, members=members, former={**mesh.former, name: mesh.members[name].address}))


def set_stage(mesh: Mesh, stage: Stage) -> Mesh:
    """Return the mesh in another stage."""
    return count_change(mesh, replace(mesh, stage=stage))


def count_change(before: Mesh, after: Mesh) -> Mesh:
    """Return a mesh with the next serial number, unless nothing has changed."""
    return after if after == before else replace(after, serial=before.serial + 1)


def _find_used_vpn(plan: Plan, networks: Mapping[str, Network]) -> str:
    """Return the interface of the VPN in which a cluster has its addresses already. A second tunnel inside it would only cost."""
    network = networks[plan.first.name]
    return next((name for name in network.vpns if network.address and network.interfaces.get(name) == network.address), "")


def _choose_subnet(networks: Mapping[str, Network]) -> str:
    taken = [IPv4Network(route) for network in networks.values() for route in network.routes]
    for pool in POOLS:
        for subnet in IPv4Network(pool).subnets(new_prefix=SUBNET_LENGTH):
            if not any(map(subnet.overlaps, taken)):
                return str(subnet)
    raise ConfigError(f"the servers have routes for all of {' and '.join(POOLS)}, where the mesh needs a free network; remove one")


def _list_free_addresses(mesh: Mesh) -> Iterator[str]:
    taken = {*mesh.former.values(), *(member.address for member in mesh.members.values())}
    yield from (str(address) for address in ip_network(mesh.subnet).hosts() if str(address) not in taken)
    raise ConfigError(f"the mesh's network {mesh.subnet} has no address left; restore the projects into a new cluster")


def _find_present_address(name: str, network: Network) -> str:
    """Return the address of a node that is in a cluster already; "" for a new one."""
    if network.address and is_loopback(network.address):
        raise ConfigError(f"{name}: has the loopback address {network.address} in its cluster; `osvc-ha doctor` there has the remedy")
    if network.address != network.resolved:
        said = f"its label {LABEL} is {network.address}, and its name is {network.resolved or 'unknown'}"
        raise ConfigError(f"{name}: {said}. The mesh carries one address of each node; put the first into each node's /etc/hosts")
    return network.address


def _find_vpn_address(name: str, network: Network, vpn: str) -> str:
    address = network.interfaces.get(vpn)
    if not address:
        raise ConfigError(
            f"{name}: has no IPv4 address on the VPN's interface {vpn}; connect it first. It has {' '.join(network.interfaces)}"
        )
    if network.address not in ("", address):
        raise ConfigError(
            f"{name}: is {network.address} in its cluster, and {address} on {vpn}; leave --vpn out, so that it keeps the first"
        )
    return address


def _choose_endpoint(network: Network, reached_at: str, known: Member | None, address: str) -> str:
    """A server with a private address may be behind a NAT, whose address only our own connection shows."""
    if network.outward and ip_address(network.outward).is_global:
        return network.outward
    # From one node, another one is reached through the mesh.
    if reached_at and not is_loopback(reached_at) and not (known and reached_at == address):
        return reached_at
    if known and ip_address(known.endpoint).is_global:
        return known.endpoint
    return network.outward


def _refuse_unfit(members: Mapping[str, Member], before: Mesh, networks: Mapping[str, Network]) -> None:
    if len({ip_address(member.address).version for member in members.values()}) > 1:
        raise ConfigError("the cluster's addresses are IPv6, and a new node would get IPv4; join it by hand first (docs/runbooks.md)")
    for name, member in members.items():
        if not before.vpn and not member.endpoint:
            raise ConfigError(f"{name}: has no default route, so its public address is unknown; name it by that address")
        routes = map(IPv4Network, networks[name].routes) if before.subnet and name not in before.members else ()
        for route in routes:
            if route.subnet_of(IPv4Network(before.subnet)):
                raise ConfigError(f"{name}: has a route for {route}, and the mesh has {before.subnet}; give that network other addresses")
