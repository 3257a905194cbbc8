"""The application's network in Docker or Podman, and the proxy's network namespace on it."""

from __future__ import annotations

import hashlib
from contextlib import suppress
from ipaddress import ip_network

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.raw import short
from osvc_ha.host import Host
from osvc_ha.machine.engine.errors import EngineError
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


def observe(config: Config, host: Host) -> Network | None:
    """Ask the engine each time, because `docker network prune` removes the network on a standby node."""
    found = open_engine(config.engine, host).find_network(config.network)
    if not found:
        return None
    if found.labels.get(LABEL) != config.path or not (found.subnet and found.bridge):
        return Network("", "", ours=False)
    attached = read_interface(_cable(config)) == Interface(found.bridge, found.subnet)
    return Network(found.subnet.rpartition(".")[0], found.bridge, attached=attached, dns=found.has_dns)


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
    engine = open_engine(config.engine, host, SECONDS)
    used = list_routes(host)
    prefixes = (f"{config.subnets.rsplit('.', 2)[0]}.{(_digest(config)[0] + number) % 256}" for number in range(256))
    why = f"this node has routes for all of subnets={config.subnets}; choose another range"
    for prefix in [prefix for prefix in prefixes if not any(map(ip_network(f"{prefix}.0/24").overlaps, used))][:TRIES]:
        try:
            engine.create_network(config.network, f"{prefix}.0/24", f"{prefix}.0/25", f"{prefix}.{GATEWAY}", {LABEL: config.path})
        except EngineError as error:
            why = error.words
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
    engine = open_engine(config.engine, host, 4 * SECONDS)
    _unplug(config, host)
    if found:
        # Agent 3 unprovisions this resource while the containers still run.
        names = [container.id for container in engine.list_containers(f"com.opensvc.path={short(config.path)}")]
        if names:
            with suppress(EngineError):
                engine.stop_containers(*names)
        for name in names:
            with suppress(EngineError):
                engine.remove_container(name)
        engine.remove_network(config.network)
        # Podman may leave a bridge that it has not made.
        host.run(["ip", "link", "delete", found.bridge], SECONDS)
