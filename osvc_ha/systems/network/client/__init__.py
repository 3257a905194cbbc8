"""Reads a project's network on this node, and does single steps. Several starts may ask for the same step at once."""

from __future__ import annotations

import json
import socket
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from osvc_ha.cluster.addresses import address_of, is_address
from osvc_ha.cluster.networks import has_table
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import chains, firewall
from osvc_ha.machine.interfaces import read_address
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.types import Step
from osvc_ha.systems.network.config import ADDRESSES, DETOURS, STARTED, UNREACHED, Config
from osvc_ha.systems.network.state import Actual

from . import devices, rules, servers, tracking, udp_clients

LOCK_SECONDS = 60.0
ENGINE_BRIDGE = "docker0"
Do = Callable[[Config, Step, Host], None]


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """Return this node's state."""
    files = {name: text for name in host.names(config.file("")) if (text := host.read(config.file(name), lossy=True)) is not None}
    service = cluster.objects.get(config.path)
    if service and not has_table(service) and ADDRESSES not in files:
        return Actual(files)
    listed = rules.list_chains(config, host)
    return Actual(
        files,
        _find_addresses(cluster, _parse_json(files, ADDRESSES)),
        servers.find_servers(config, files, host),
        devices.read_gateway(config, host),
        devices.list_devices(config),
        rules.find_checksum(config, listed),
        rules.read_accepted(config, host),
        firewall.read_bridge(config.path, host) == config.bridge,
        _parse_json(files, DETOURS),
        tuple(node for node in _parse_json(files, UNREACHED) if node in cluster.alive()),
        closing=rules.read_closing(config, host),
        versions=chains.list_versions(),
        drops_unpublished=rules.drops_unpublished(config, listed, host),
        is_tracked=tracking.is_tracked(config, host),
        engine_address=read_address(ENGINE_BRIDGE),
    )


def _parse_json(files: Mapping[str, str], name: str) -> dict[str, Any]:
    with suppress(ValueError, TypeError):
        return dict(json.loads(files.get(name, "")))
    return {}


def _find_addresses(cluster: Cluster, last: Mapping[str, str]) -> dict[str, str]:
    """The agents forget the labels of a silent node."""
    found = {node: address for node, address in last.items() if node in cluster.nodes}
    for name, node in cluster.nodes.items():
        with suppress(ConfigError, OSError):
            if node.alive or name not in found:
                address = address_of(node, cluster.resolved)
                found[name] = address if is_address(address) else min(str(row[4][0]) for row in socket.getaddrinfo(address, None))
    return found


def _remove(config: Config, step: Step, host: Host) -> None:
    firewall.forget_bridge(config.path, host)
    host.remove_tree(config.file(""))


def _filter(config: Config, step: Step, host: Host) -> None:
    rules.load_rules(config, step.payload, host)
    udp_clients.redirect_clients(step.context)


def _unfilter(config: Config, step: Step, host: Host) -> None:
    rules.remove_rules(config, host)
    udp_clients.release_clients(step.context)


def _plug(config: Config, step: Step, host: Host) -> None:
    # The proxy would go on listening in the namespace that is replaced.
    devices.plug_cable(config, step.context, lambda: servers.end_all(config, host), host)


DO: Mapping[str, Do] = {
    "close": lambda config, step, host: chains.write_chains({config.bridge: step.context}, host),
    "filter": _filter,
    "accept": lambda config, step, host: rules.replace_accepted(config, json.loads(step.payload), host),
    "unfilter": _unfilter,
    "connect": lambda config, step, host: devices.create_network(config, step.context, host),
    "disconnect": lambda config, step, host: devices.remove_network(config, host),
    "tunnel": lambda config, step, host: devices.make_tunnel(config, step.on, step.context, host),
    "track": lambda config, step, host: tracking.track_bridge(config, step.context, host),
    "plug": _plug,
    "unplug": lambda config, step, host: devices.remove_device(config, step.on, host),
    "load": servers.load_server,
    "end": lambda config, step, host: servers.end_server(config, step.on, host),
    "admit": lambda config, step, host: firewall.admit_bridge(config.path, config.bridge, step.context.hosts, host),
    "note": lambda config, step, host: host.replace(config.file(step.on), step.payload, 0o644),
    "mark": lambda config, step, host: host.replace(config.file(STARTED), ""),
    "stop": lambda config, step, host: host.remove(config.file(STARTED)),
    "remove": _remove,
}


def apply(config: Config, step: Step, host: Host) -> None:
    """Do one step."""
    if step.do in ("mark", "stop", "remove"):
        return DO[step.do](config, step, host)
    with host.lock(config.file("").parent / ".lock", LOCK_SECONDS):
        return DO[step.do](config, step, host)
