"""The engine's network, the tunnels to the other nodes, and the namespace with the stores' addresses."""

from __future__ import annotations

import socket
from collections.abc import Callable

from osvc_ha.agents.engines import open_engine
from osvc_ha.cluster.networks import NUMBERS, PORT, STORE, name_device
from osvc_ha.host import Host
from osvc_ha.machine.engine.values import DOCKER
from osvc_ha.machine.interfaces import Interface, read_interface
from osvc_ha.machine.routes import SECONDS, list_routes, run_ip
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.network.config import Config
from osvc_ha.systems.network.plan import CABLE
from osvc_ha.systems.network.state import Desired, Tunnel

LABEL = "osvc_ha.network"
UNPROTECTED = {"com.docker.network.bridge.gateway_mode_ipv4": "nat-unprotected"}
# As under Compose. The kernel tells a sender when a tunnel has less.
MTU = 1500
NOBODY = "00:00:00:00:00:00"


def read_gateway(config: Config, host: Host) -> str | None:
    """Ask the engine each time, because `docker network prune` removes the network on a node without containers."""
    if not (found := open_engine(DOCKER, host).find_network(config.network)):
        return ""
    return found.gateway if found.labels.get(LABEL) == config.path else None


def list_devices(config: Config) -> dict[str, str]:
    """Map each of our interfaces to its alias; to "" if it is not on the bridge."""
    names = (name for _, name in socket.if_nameindex() if name.startswith(config.bridge) and name != config.bridge)
    found = {name: interface for name in names if (interface := read_interface(name))}
    return {name: interface.alias if interface.master == config.bridge else "" for name, interface in found.items()}


def create_network(config: Config, desired: Desired, host: Host) -> None:
    """Make the engine's network. A container that is no member gets an address that no member has."""
    assert desired.table
    subnet = desired.table.subnet
    prefix = desired.table.find_prefix(desired.local)
    if (gateway := read_gateway(config, host)) == f"{prefix}.1":
        return
    if gateway:
        remove_network(config, host)
    for route, device in list_routes(host).items():
        if route.overlaps(subnet) and route.prefixlen >= subnet.prefixlen and device != config.bridge:
            remedy = "choose another one with `osvc-ha import compose --subnet SUBNET --deploy`"
            raise ApplyError(f"{desired.local} reaches {route} by {device}, and the project has the subnet {subnet}; {remedy}")
    engine = open_engine(DOCKER, host, SECONDS)
    options = {"com.docker.network.bridge.name": config.bridge}
    if engine.read_setup().uses_nftables:
        # With that backend, nothing overrules Docker's drop of the ports that we publish. Our own rules close all the others.
        options.update(UNPROTECTED)
    engine.create_network(config.network, str(subnet), f"{prefix}.192/27", f"{prefix}.1", {LABEL: config.path}, options)


def remove_network(config: Config, host: Host) -> None:
    """Remove the engine's network. ApplyError while a container is on it."""
    engine = open_engine(DOCKER, host, SECONDS)
    found = engine.find_network(config.network)
    if found and found.containers:
        names = ", ".join(sorted(found.containers.values()))
        raise ApplyError(f"these containers are still on {config.network}: {names}; stop or purge their services first")
    engine.remove_network(config.network)


def make_tunnel(config: Config, device: str, tunnel: Tunnel, host: Host) -> None:
    """Make a tunnel anew. The bridge sends nothing from one isolated port to another, so no frame goes round."""
    if read_interface(device) == Interface(config.bridge, str(tunnel)):
        return
    remove_device(config, device, host)
    family = "local ::" if ":" in tunnel.address else ""
    run_ip(
        host,
        f"link add {device} mtu {MTU} type vxlan id {tunnel.number} {family} dstport {PORT} nolearning",
        f"link set {device} master {config.bridge} addrgenmode none",
        f"link set {device} type bridge_slave isolated on",
    )
    run_ip(host, f"fdb append {NOBODY} dev {device} dst {tunnel.address} port {tunnel.port}", program="bridge")
    run_ip(host, f"link set {device} up alias {tunnel}")


def plug_cable(config: Config, desired: Desired, end_servers: Callable[[], None], host: Host) -> None:
    """Give the bridge the resolver's address, and make the proxy's namespace anew, in which the stores' usual ports are free."""
    assert desired.table
    table = desired.table
    cable = name_device(config.path, CABLE)
    name = config.network
    prefix = table.find_prefix(desired.local)
    gateway = table.find_gateway(desired.local)
    if read_interface(cable) == Interface(config.bridge, gateway):
        return
    end_servers()
    remove_device(config, cable, host)
    mac = f"06:42:{socket.inet_aton(gateway).hex(':')}"
    run_ip(host, f"netns add {name}", f"link add {cable} type veth peer name eth0 address {mac} netns {name}")
    inside = f"address add {prefix}.254/{table.subnet.prefixlen} dev eth0", f"route add local {prefix}.{NUMBERS[STORE][0]}/26 dev lo"
    run_ip(host, "link set lo up", "link set eth0 up", *inside, namespace=name)
    # A bridge without an address of its own takes the lowest one of its ports, and the containers would still send to the last one.
    own = (
        f"link set {config.bridge} address {table.find_gateway_mac(desired.local)}",
        f"address replace {table.resolver}/32 dev {config.bridge}",
    )
    run_ip(host, *own, f"link set {cable} master {config.bridge} up alias {gateway}")


def remove_device(config: Config, device: str, host: Host) -> None:
    """Remove an interface, which may be missing. The proxy's namespace goes with its cable."""
    host.run(["ip", "link", "delete", device], SECONDS)
    if device == name_device(config.path, CABLE):
        host.run(["ip", "netns", "delete", config.network], SECONDS)
