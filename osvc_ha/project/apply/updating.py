"""Brings a service to another version, on the node where it runs. swapping.py has that node's part."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace

from osvc_ha.admin.operations.folders import way_of
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.containers import RESOURCE_PREFIX, name_container
from osvc_ha.cluster.host_names import add_host_names, read_host_names
from osvc_ha.cluster.networks import NUMBERS, ONE, Member, Table, find_network, list_joined, read_table, write_table
from osvc_ha.cluster.overlap import find_hindrance
from osvc_ha.cluster.types import Object, Sections
from osvc_ha.host import Host
from osvc_ha.machine.dialogues import Dialogue
from osvc_ha.machine.peers import Unreached, answerable
from osvc_ha.planner.errors import ApplyError, HaError, NotConverged
from osvc_ha.project.containers import list_nodes
from osvc_ha.project.selection import AWAITED

from .swapping import SPARE, Swap
from .versions import Version, restore_inputs

EVERY = 0.3
LOAD_SECONDS = 60.0
END_SECONDS = 5.0


def sum_config(config: Sections) -> str:
    """Return a checksum by which a node knows that its agent has loaded a version. The agents change white space, and add an id."""
    words = {name: {key: value.split() for key, value in keys.items() if value} for name, keys in config.items() if name != "DEFAULT"}
    return hashlib.sha256(json.dumps(words, sort_keys=True).encode()).hexdigest()[:16]


def can_swap(service: Object, config: Sections) -> bool:
    """Does a running service keep its nodes, its resources and the names of its containers? Then only the containers have to stop."""

    def describe_shape(one: Object) -> tuple[object, ...]:
        names = {rid: name_container(one, rid) if rid.startswith(RESOURCE_PREFIX) else "" for rid in one.config}
        return names, way_of(one.config), one.env.get("nodes"), one.config["DEFAULT"].get("topology"), find_network(one)

    return bool(service.placed()) and describe_shape(service) == describe_shape(replace(service, config=config))


def describe_update(service: Object, config: Sections) -> str:
    """Return how a service gets this config."""
    if not can_swap(service, config):
        return "it is stopped and started as a whole" if service.placed() else "it does not run"
    if why := find_hindrance(service, replace(service, config=config)):
        return f"the old container stops first, because {why}"
    return "the new container starts beside the old one"


def replace_version(path: str, config: Sections, orders: Orders, unless: Mapping[str, Sequence[str]] = {}) -> None:
    """Install a config, and run its containers. unless: node -> containers that need no replacement while they run.

    After a failure the instance stays frozen until ``put_back``, or the agent would restart the failed container, or move it.
    """
    service = orders.read().object(path)
    # A rollback may return to a version from before the host names were kept.
    config = add_host_names(config, read_host_names(service.config))
    if not can_swap(service, config):
        orders.stop_and_configure(path, config)
        return orders.start(path)
    new = replace(service, config=config)
    nodes = list_nodes(service, orders.read())
    is_beside = not find_hindrance(service, new)
    thawed = [node for node in nodes if not service.instances[node].frozen]
    # The other nodes stay free to start the service, if this one is lost meanwhile.
    for node in thawed:
        orders.quietly().act(path, "freeze_instance", node)
    if is_beside:
        _reserve_address(new, orders)
    _install(service, config, nodes, orders)
    for node in nodes:
        if not unless:
            orders.say(f"{path} on {node}: {describe_update(service, config)}")
        _swap(path, node, is_beside, unless.get(node, ()), orders)
    for node in thawed:
        orders.quietly().act(path, "thaw_instance", node)
    return None


def _install(service: Object, config: Sections, running: Sequence[str], orders: Orders) -> None:
    path = service.path
    quiet = orders.quietly()
    if sum_config(service.config) == sum_config(config):
        return
    quiet.extend(path, config)
    if orders.local in service.instances and orders.local not in running and not service.instances[orders.local].frozen:
        # A config that is replaced freezes this node's instance.
        quiet.act(path, "thaw_instance")
    if not orders.host.wait(lambda: sum_config(orders.read().object(path).config) == sum_config(config), orders.seconds, EVERY):
        raise NotConverged(f"{path}: the agent does not show the new config after {orders.seconds:g} s; repeat this command")
    orders.await_copied(path, {orders.local, *service.scope})


def _swap(path: str, node: str, is_beside: bool, unless: Sequence[str], orders: Orders) -> None:
    """Have a node replace a service's containers. That gets a process of its own, which no signal to this command cuts short."""
    checksum = sum_config(orders.read().object(path).config)
    await_swap(path, Dialogue(orders.reach(node, 4 * orders.seconds), swap_containers, path, checksum, is_beside, unless, orders.seconds))


def await_swap(path: str, call: Dialogue[None]) -> None:
    """Wait until a node has replaced a service's containers."""
    try:
        call.await_result()
    except Unreached as error:
        raise ApplyError(f"{path}: the connection has failed while its containers were replaced: {error}") from error
    except HaError as error:
        raise ApplyError(f"{path} on {error}") from error
    finally:
        call.close(END_SECONDS)


@answerable
def swap_containers(host: Host, path: str, checksum: str, is_beside: bool, unless: Sequence[str], seconds: float) -> None:
    """Replace a service's containers on this node by those of the config with this checksum, unless these ones run."""
    orders = Orders(seconds, lambda line: None, host)

    def is_ready() -> bool:
        service = orders.read().object(path)
        return sum_config(service.config) == checksum and orders.local in service.instances and service.instances[orders.local].frozen

    if not host.wait(is_ready, LOAD_SECONDS, 0.1):
        raise NotConverged(f"the agent has not frozen the instance and loaded its config after {LOAD_SECONDS:g} s; repeat this command")
    work = Swap(path, orders)
    work.prepare(is_beside)
    if work.has_containers(unless):
        return
    if is_beside:
        work.replace_beside()
    else:
        work.replace_in_place()


def _reserve_address(service: Object, orders: Orders) -> None:
    """Give the project's network a member for the twin, with the container's networks and without its names. It stays for the next time."""
    if not (network := find_network(service)):
        return
    cluster = orders.read()
    table = read_table(cluster.object(network)).with_nodes(cluster)
    name = service.name + SPARE
    own = (table.find_member(joined, orders.local) for joined in list_joined(service, orders.local))
    networks = dict.fromkeys(next(filter(None, own), Member(ONE, 0, "")).networks, ())
    if name in table.members and table.members[name].networks == networks:
        return
    taken = {member.number for other, member in table.members.items() if member.kind == ONE and other != name}
    if not (free := [number for number in NUMBERS[ONE] if number not in taken]):
        raise ApplyError(f"{network} has no address left for a twin; give {service.path} `deploy.update_config.order: stop-first`")
    spare = Member(ONE, free[-1], service.name, networks=networks)
    labels = write_table(Table(table.subnet, members={name: spare}))
    orders.set_values(network, {key: value for key, value in labels.items() if key.endswith(name)})
    orders.await_copied(network, orders.read().alive())


def put_back(version: Version, orders: Orders) -> None:
    """Run an earlier version again, after its inputs are back. Its node may have been lost, and another may have started the new one."""
    path = version.path
    if not version.containers:
        return orders.restore(path, version.config, start=False)

    def is_settled() -> bool:
        cluster = orders.read()
        service = cluster.object(path)
        is_busy = any(one.state.endswith("ing") or one.state == "ready" for one in service.instances.values())
        return bool(list_nodes(service, cluster)) and not is_busy

    if not orders.read().object(path).placed() or version.containers.keys() - {*orders.read().alive()}:
        orders.host.wait(is_settled, min(orders.seconds, 120.0), EVERY)
    try:
        orders.clear(path)
        return replace_version(path, version.config, orders, version.containers)
    finally:
        for node in {*orders.read().alive()} & {*orders.read().object(path).scope} - {*version.frozen}:
            orders.quietly().act(path, "thaw_instance", node)


def sort_by_dependencies(versions: Sequence[Version]) -> list[Version]:
    """Put each version after those that its start waits for. A container may not become healthy beside their other version."""
    waiting = {version.path: version for version in versions}
    found: list[Version] = []

    def add_version(path: str) -> None:
        if version := waiting.pop(path, None):
            for keys in version.config.values():
                for awaited in AWAITED.findall(keys.get("blocking_pre_start", "")):
                    add_version(awaited)
            found.append(version)

    for version in versions:
        add_version(version.path)
    return found


def return_to(versions: Sequence[Version], orders: Orders) -> None:
    """Run earlier versions again, with their objects and images."""
    with ExitStack() as later:
        # The last callback is the first to run.
        for version in reversed(sort_by_dependencies(versions)):
            later.callback(put_back, version, orders)
        for version in versions:
            restore_inputs(version, orders)
