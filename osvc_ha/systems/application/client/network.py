"""The application's network in Docker or Podman, and the proxy's network namespace on it."""

from __future__ import annotations

import hashlib
from ipaddress import ip_network
from typing import Optional

from osvc_ha.agents.raw import short
from osvc_ha.agents.sources.containers import command_of, inspect
from osvc_ha.host import Host
from osvc_ha.machine.interfaces import Interface, read_interface
from osvc_ha.machine.routes import list_routes, run_ip
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.application.config import Config
from osvc_ha.systems.application.state import Network
from osvc_ha.systems.application.state.rendering import FIRST, GATEWAY

LABEL = "osvc_ha.application"
SECONDS = 15.0
# Podman's networks have no route while they are unused, so only the engine can refuse their subnets.
TRIES = 8


def observe(config: Config, host: Host) -> Optional[Network]:
    """Ask the engine each time, because `docker network prune` removes the network on a standby node."""
    found = inspect(config.engine, "network", config.network, host)
    if not found:
        return None
    if (found.get("Labels") or found.get("labels") or {}).get(LABEL) != config.path:
        return Network("", "", ours=False)
    if "IPAM" in found:
        subnet = found["IPAM"]["Config"][0]["Subnet"]
        bridge = f"br-{found['Id'][:12]}"
    else:
        subnet = found["subnets"][0]["subnet"]
        bridge = found["network_interface"]
    attached = read_interface(_cable(config)) == Interface(bridge, subnet)
    return Network(subnet.rpartition(".")[0], bridge, attached=attached, dns=found.get("dns_enabled", True))


def _cable(config: Config) -> str:
    return f"osvc{_digest(config).hex()[:11]}"


def _digest(config: Config) -> bytes:
    return hashlib.sha256(config.path.encode()).digest()


def connect(config: Config, host: Host) -> None:
    """Make the network if it is missing, and the namespace anew. The last command marks the work as complete."""
    prefix, bridge, *_ = observe(config, host) or _create(config, host)
    cable = _cable(config)
    name = config.network
    _unplug(config, host)
    if not read_interface(bridge):
        # Podman makes its bridge only for the first container. A bridge without an address of its own would take that of a port.
        made = f"link add {bridge} address 02:{_digest(config)[:5].hex(':')} up type bridge"
        run_ip(host, made, f"address add {prefix}.{GATEWAY}/24 dev {bridge}")
    run_ip(host, f"netns add {name}", f"link add {cable} type veth peer name eth0 address 06:{_digest(config)[:5].hex(':')} netns {name}")
    inside = ("link set lo up", "link set eth0 up", f"address add {prefix}.254/24 dev eth0", f"route add local {prefix}.{FIRST}/26 dev lo")
    run_ip(host, *inside, namespace=name)
    run_ip(host, f"link set {cable} master {bridge} alias {prefix}.0/24 up")


def _create(config: Config, host: Host) -> Network:
    engine = command_of(config.engine, host)
    used = list_routes(host)
    prefixes = (f"{config.subnets.rsplit('.', 2)[0]}.{(_digest(config)[0] + number) % 256}" for number in range(256))
    why = f"this node has routes for all of subnets={config.subnets}; choose another range"
    for prefix in [prefix for prefix in prefixes if not any(map(ip_network(f"{prefix}.0/24").overlaps, used))][:TRIES]:
        ranges = (f"--subnet={prefix}.0/24", f"--ip-range={prefix}.0/25", f"--gateway={prefix}.{GATEWAY}")
        why = host.run([*engine, "network", "create", *ranges, f"--label={LABEL}={config.path}", config.network], SECONDS).words
        if made := observe(config, host):
            return made
    raise ApplyError(f"{config.engine} has not made the network: {why}")


def _unplug(config: Config, host: Host) -> None:
    """Either may be missing."""
    host.run(["ip", "link", "delete", _cable(config)], SECONDS)
    host.run(["ip", "netns", "delete", config.network], SECONDS)


def disconnect(config: Config, host: Host) -> None:
    """Remove the namespace and the network."""
    found = observe(config, host)
    engine = command_of(config.engine, host)
    _unplug(config, host)
    if found:
        # Agent 3 unprovisions this resource while the containers still run.
        listed = host.run([*engine, "ps", "-aq", f"--filter=label=com.opensvc.path={short(config.path)}"], SECONDS).out.split()
        for verb in ("stop", "rm") if listed else ():
            host.run([*engine, verb, *listed], 4 * SECONDS)
        done = host.run([*engine, "network", "rm", config.network], SECONDS)
        if done.code:
            raise ApplyError(done.words)
        # Podman may leave a bridge that it has not made.
        host.run(["ip", "link", "delete", found.bridge], SECONDS)
