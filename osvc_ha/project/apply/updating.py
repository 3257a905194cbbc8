"""Brings a service to another version, on the node where it runs. swapping.py has that node's part."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial

from osvc_ha.admin.operations import images
from osvc_ha.admin.operations.undoing import interruptible
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.host_names import add_host_names, read_host_names
from osvc_ha.cluster.networks import NUMBERS, ONE, Member, Table, find_network, list_joined, read_table, write_table
from osvc_ha.cluster.overlap import find_hindrance
from osvc_ha.cluster.types import Object, Sections
from osvc_ha.host import Host
from osvc_ha.machine.dialogues import Dialogue
from osvc_ha.machine.peers import Unreached, answerable
from osvc_ha.planner.errors import ApplyError, HaError, NotConverged
from osvc_ha.project.containers import list_nodes
from osvc_ha.project.plan.swaps import can_swap, describe_update

from .swapping import SPARE, Swap
from .versions import Version, find_engine, keep_versions, read_version, restore_inputs

EVERY = 0.3
LOAD_SECONDS = 60.0
END_SECONDS = 5.0
# Among the containers that need no replacement: those that tell the version of the config.
BY_LABEL = "labelled"


def sum_config(config: Sections) -> str:
    """Return a checksum by which a node knows that its agent has loaded a version. The agents change white space, and add an id."""
    words = {name: {key: value.split() for key, value in keys.items() if value} for name, keys in config.items() if name != "DEFAULT"}
    return hashlib.sha256(json.dumps(words, sort_keys=True).encode()).hexdigest()[:16]


def replace_version(path: str, config: Sections, orders: Orders, unless: Mapping[str, Sequence[str]] = {}, is_serving: bool = True) -> None:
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
    is_beside = is_serving and not find_hindrance(service, new)
    thawed = [node for node in nodes if not service.instances[node].frozen]
    # The other nodes stay free to start the service, if this one is lost meanwhile.
    for node in thawed:
        orders.quietly().act(path, "freeze_instance", node)
    if is_beside:
        _reserve_address(new, orders)
    _install(service, config, nodes, orders)
    for node in nodes:
        if not unless or BY_LABEL in unless.get(node, ()):
            how = describe_update(service, config) if is_serving else "its containers start"
            orders.say(f"{path} on {node}: {how if sum_config(service.config) != sum_config(config) else 'checking its containers'}")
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
    if BY_LABEL in unless and work.has_version():
        work.await_containers()
    elif is_beside:
        work.replace_beside()
    else:
        work.replace_in_place()


@answerable
def await_containers(host: Host, path: str, seconds: float) -> None:
    """Raise ApplyError unless a service's containers on this node become healthy."""
    Swap(path, Orders(seconds, lambda line: None, host)).await_containers()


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


def return_to(version: Version, orders: Orders) -> None:
    """Run an earlier version again, with its objects and images."""
    try:
        restore_inputs(version, orders)
    finally:
        put_back(version, orders)


def update_image(service: Object, config: Sections, pull: bool, orders: Orders) -> None:
    """Give an application that is in no project the image of this config."""
    engine = find_engine(service.config)
    image = config["env"]["image"]
    path = service.path
    version = read_version(service, {}, orders.host.now(), orders)
    with interruptible(orders.seconds, orders.say) as (hasty, undoing), undoing:
        keep_versions([version], hasty, undoing)
        undoing.note(partial(return_to, version))
        if pull:
            images.open_images(engine, hasty).pull_image(image)
        images.pull_missing_image(engine, image, hasty)
        images.copy_image(engine, image, set(service.scope) - {orders.local}, hasty)
        replace_version(path, config, hasty)


def roll_back(version: Version, orders: Orders) -> None:
    """Return such an application to the version before its last update."""
    newer = read_version(orders.read().object(version.path), version.objects, orders.host.now(), orders)
    with interruptible(orders.seconds, orders.say) as (hasty, undoing), undoing:
        keep_versions([newer], hasty, undoing)
        undoing.note(partial(return_to, newer))
        restore_inputs(version, hasty)
        replace_version(version.path, version.config, hasty)
