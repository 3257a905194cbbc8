"""Plans for a project's network. Pure.

PROVISION makes all that a container needs, and a trigger runs it before each start of one. A stop leaves all of that, because a container
that stops later still needs its peers. The rules come before the tunnels, so that no tunnel is ever open to strangers.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator, Mapping

from osvc_ha.cluster.bindings import access_of, bindings_of
from osvc_ha.cluster.labels import list_listeners
from osvc_ha.cluster.neighbours import list_neighbours
from osvc_ha.cluster.networks import MOST_NODES, PORT, PREFIX, STORE, Table, has_table, name_device, name_tunnel, read_table
from osvc_ha.cluster.node_ports import list_member_ports
from osvc_ha.cluster.published import list_open_ports
from osvc_ha.cluster.stores import store_listeners
from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.guard import refuse_unresolved
from osvc_ha.planner.types import Facts, Plan, Step, Verb

from .config import ADDRESSES, LOADED, Config
from .state import Actual, Desired, Forward, Tunnel
from .state.rules import find_relay_port, list_accepted, render_closing, render_rules
from .state.servers import render_servers

# The project's applications may be purged at the same time, and their containers have to leave first.
LEAVE_SECONDS = 300.0
CABLE = "p"


def desired(config: Config, cluster: Cluster, verb: Verb) -> Desired:
    """Return the service's table and stores; none while no agent answers."""
    service = cluster.objects.get(config.path)
    if service is None or not has_table(service):
        return Desired(verb, config)
    try:
        table = read_table(service).with_nodes(cluster)
    except ConfigError as error:
        return Desired(verb, config, mistakes=(str(error),))
    if cluster.local not in table.nodes:
        return Desired(
            verb, config, mistakes=(f"{PREFIX}nodes has room for {MOST_NODES} nodes; put {cluster.local} in place of a former one",)
        )
    (bindings, mistakes) = bindings_of(service)
    accesses = {}
    listeners = store_listeners(list_listeners(cluster)) if bindings else {}
    for binding in (one for one in bindings if one.name in table.members and table.members[one.name].kind == STORE):
        try:
            accesses[binding.name] = access_of(binding, cluster, listeners)
        except ConfigError as error:
            mistakes += (str(error),)
    stores = {name: Forward(access.store.kind.clients.port, access.store.at) for name, access in accesses.items()}
    closed = list_member_ports(accesses, cluster, of_all=True)
    hosts = tuple(list_member_ports(accesses, cluster).values())
    open_ports = list_open_ports(config.path, table, cluster)
    neighbours = list_neighbours(config.path, table, cluster)
    nodes = tuple(sorted(cluster.nodes))
    return Desired(verb, config, cluster.local, nodes, table, stores, closed, hosts, mistakes, open_ports, neighbours)


def plan(actual: Actual, desired: Desired) -> Plan:
    """Return the next steps."""
    if desired.verb in (Verb.STOP, Verb.UNPROVISION):
        stop = (Step("stop", "network", "OpenSVC stops the service on this node"),) if actual.started else ()
        return stop or tuple(_remove(actual, desired) if desired.verb is Verb.UNPROVISION else ())
    if desired.table is None:
        # After a mistake, a node goes on with what it has.
        steps = tuple(Step("resolve", "labels", mistake) for mistake in (() if actual.rules else desired.mistakes))
    else:
        steps = tuple(_connect(actual, desired, desired.table)) or tuple(_serve(actual, desired, desired.table))
    is_unmarked = desired.verb is Verb.START and not actual.started
    return steps or ((Step("mark", "started", "OpenSVC starts the service on this node"),) if is_unmarked else ())


def _connect(actual: Actual, desired: Desired, table: Table) -> Iterator[Step]:
    config = desired.config
    if actual.gateway is None:
        yield Step("resolve", "network", f"Docker has a network {config.network} that osvc_ha did not make; remove or rename it")
    elif desired.local not in actual.addresses:
        yield Step("resolve", "address", f"{desired.local} has no known address; set its node label osvc_ha_address")
    else:
        closing = render_closing(table, actual.addresses, desired, actual.versions)
        if actual.closing != closing:
            yield Step("close", "tunnels", "the rules that keep other machines out are missing or outdated", context=closing)
        yield from plan_rules(actual, desired, table)
        if actual.gateway != table.find_gateway(desired.local):
            yield Step("connect", config.network, "the engine's network is missing or has other addresses", context=desired)


def plan_rules(actual: Actual, desired: Desired, table: Table) -> Iterator[Step]:
    """Yield the step for the rules of nftables, unless they are right."""
    checksum, text = render_rules(table, actual, desired)
    if actual.rules != checksum:
        yield Step("filter", desired.config.bridge, "the rules of who reaches whom are missing or outdated", payload=text, context=desired)


def _serve(actual: Actual, desired: Desired, table: Table) -> Iterator[Step]:
    config = desired.config
    cable = name_device(desired.config.path, CABLE)
    if actual.files.get(ADDRESSES) != (text := json.dumps(actual.addresses, sort_keys=True)):
        yield Step("note", ADDRESSES, "the nodes' addresses have changed", payload=text)
    accepted = list_accepted(desired)
    if {*accepted} != {*actual.accepted}:
        yield Step("accept", "iptables", "the node's firewall may drop the project's packets", payload=json.dumps(accepted))
    if not actual.is_tracked:
        yield Step("track", config.bridge, "the answers to other nodes' visitors would not find their way back", context=desired)
    tunnels = _list_tunnels(actual, desired, table)
    for device in sorted(actual.devices.keys() - {*tunnels, cable}):
        yield Step("unplug", device, "its node has left the cluster")
    for device, (node, tunnel) in tunnels.items():
        if actual.devices.get(device) != str(tunnel):
            way = f" through {actual.detours[node]}" if tunnel.port != PORT else ""
            yield Step("tunnel", device, f"no tunnel leads to {node}{way}", context=tunnel)
    if actual.devices.get(cable) != table.find_gateway(desired.local):
        # That step ends the servers, so they are planned afterwards.
        yield Step("plug", cable, "the addresses of the resolver and of the stores are missing", context=desired)
        return
    servers = render_servers(table, desired, 6 in actual.versions)
    yield from (Step("end", name, "no member needs it any more") for name in sorted(actual.servers.keys() - servers.keys()))
    for name, files in servers.items():
        checksum = _sum_files(files)
        if not actual.servers.get(name) or actual.files.get(name + LOADED) != checksum or not files.items() <= actual.files.items():
            why = f"{name} has older files" if actual.servers.get(name) else f"{name} does not run"
            yield Step("load", name, why, (("checksum", checksum),), json.dumps(files))
    if desired.hosts and not actual.admitted:
        why = f"drivers connect to the members of {' and '.join(store.path for store in desired.hosts)}"
        yield Step("admit", config.bridge, why, context=desired)


def _sum_files(files: Mapping[str, str]) -> str:
    return hashlib.sha256(repr(files).encode()).hexdigest()[:16]


def _list_tunnels(actual: Actual, desired: Desired, table: Table) -> dict[str, tuple[str, Tunnel]]:
    """Each pair of nodes has a number of its own, so a packet that comes through a third node still arrives in the right tunnel."""
    found = {}
    project = int(table.subnet.network_address) >> 12 & 0xFFFF
    for node in (node for node in table.nodes if node != desired.local and node in actual.addresses):
        low, high = sorted(table.nodes.index(end) + 1 for end in (node, desired.local))
        relay = actual.addresses.get(actual.detours.get(node, ""))
        target = (relay, find_relay_port(node, desired)) if relay else (actual.addresses[node], PORT)
        found[name_tunnel(desired.config.path, table, node)] = node, Tunnel(project << 8 | low << 4 | high, *target)
    return found


def _remove(actual: Actual, desired: Desired) -> Iterator[Step]:
    why = "the service is unprovisioned"
    config = desired.config
    if actual.gateway:
        yield Step("disconnect", config.network, why, patience=LEAVE_SECONDS)
        return
    yield from (Step("end", name, why) for name in sorted(actual.servers))
    yield from (Step("unplug", device, why) for device in sorted(actual.devices))
    if actual.rules or actual.accepted or actual.closing:
        yield Step("unfilter", config.bridge, why, payload=json.dumps(actual.accepted), context=desired)
    if actual.files:
        yield Step("remove", config.directory, why)


def guard(actual: Actual, desired: Desired, plan: Plan) -> None:
    """Raise UnsafePlan for a wrong label, and over a network of somebody else."""
    refuse_unresolved("network", plan)


def notes(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return the warnings."""
    return (*desired.mistakes, *risks(actual, desired), *_list_dropped_ports(actual, desired))


def _list_dropped_ports(actual: Actual, desired: Desired) -> Iterator[str]:
    """The network is older than Docker's change of its firewall backend. Docker cannot change a network's options."""
    members = desired.table.members.values() if desired.table and actual.drops_unpublished else ()
    ports = " ".join(f"{port.outer}/{port.protocol}" for member in members for port in member.ports)
    if ports:
        remedy = f"move the project's containers off this node, and run `docker network rm {desired.config.network}`"
        yield f"Docker's firewall backend nftables drops what is sent to port {ports}; {remedy}"


def risks(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return the nodes on which a container would be cut off from the others."""
    remedy = f"let UDP port {PORT} pass between the nodes"
    return tuple(f"the containers on {node} are not reached; {remedy}" for node in actual.unreached if actual.started)


def facts(actual: Actual, desired: Desired) -> Facts:
    """Return the subnet, and each node that is reached through another one."""
    if not (desired.table and actual.started):
        return ()
    return ("subnet", str(desired.table.subnet)), *((node, f"through {relay}") for node, relay in actual.detours.items())
