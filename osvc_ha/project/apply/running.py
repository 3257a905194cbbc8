"""Stops, starts and restarts services in the order of their dependencies. No config and no image changes."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import ExitStack
from pathlib import Path

from osvc_ha.admin.operations.images import read_image_id
from osvc_ha.agents.om_commands import set_keywords
from osvc_ha.agents.orders import WAITING_AT_ONCE, Orders
from osvc_ha.cluster.one_shots import TAGS, list_finished
from osvc_ha.cluster.types import Cluster, filled
from osvc_ha.host import Host
from osvc_ha.machine.dialogues import Dialogue
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import NotConverged, UnsafePlan
from osvc_ha.project.containers import find_container_on, list_containers, list_nodes
from osvc_ha.project.selection import sort_into_waves

from .swapping import Swap
from .updating import EVERY, await_swap

LOCKS = Path("/run/osvc_ha/restarts")


def refuse_minority(cluster: Cluster) -> None:
    """Raise UnsafePlan on a node whose orders the other nodes would not get."""
    if not cluster.has_majority():
        raise UnsafePlan(f"{cluster.local} hears no majority of the nodes, so nothing was changed; see `osvc-ha status`")


def stop_services(paths: Collection[str], orders: Orders) -> None:
    """Stop each service before those that it needs, so that it can finish its writes."""
    for wave in reversed(sort_into_waves(paths, orders.read())):
        orders.for_each(Orders.stop, wave, "stopping", WAITING_AT_ONCE)


def start_services(paths: Collection[str], orders: Orders) -> None:
    """Start each service after those that it needs."""
    for wave in sort_into_waves(paths, orders.read()):
        orders.for_each(_start_service, wave, "starting", WAITING_AT_ONCE)


def _start_service(orders: Orders, path: str) -> None:
    """A node that was down during an earlier start is still frozen by the stop, and would not take over."""
    if orders.read().object(path).placed():
        orders.thaw(path)
    orders.start(path)


def refuse_other_images(path: str, orders: Orders) -> None:
    """Raise UnsafePlan if a restart would be an update: the agent makes a new container of whatever the image's name means now."""
    cluster = orders.read()
    service = cluster.object(path)
    for node in list_nodes(service, cluster):
        for container in list_containers(service):
            image = filled(service.config[container.rid]["image"], service)
            running = find_container_on(node, container.engine, container.name, orders)
            if running and read_image_id(container.engine, image, orders, node) not in ("", running.image_id):
                remedy = f"run `osvc-ha update {path}`, which gives it to all nodes"
                raise UnsafePlan(f"{image} on {node} is another image than {container.name} runs, so nothing was restarted; {remedy}")


def restart_containers(path: str, orders: Orders) -> None:
    """Restart the containers of a failover service. Its node does all of that, so an interrupted command leaves nothing half done."""
    for node in list_nodes(orders.read().object(path), orders.read()):
        orders.say(f"{path}: restarting on {node}")
        await_swap(path, Dialogue(orders.reach(node, 4 * orders.seconds), restart_own_containers, path, orders.seconds))


@answerable
def restart_own_containers(host: Host, path: str, seconds: float) -> None:
    """Stop a service's containers on this node, and start them again. There is no twin: a worker may not bear one."""
    orders = Orders(seconds, lambda line: None, host)
    with host.lock(LOCKS / f"{path.replace('/', '.')}.lock", seconds), ExitStack() as later:
        service = orders.read().object(path)
        if orders.local not in service.placed():
            raise UnsafePlan("it has moved or stopped meanwhile; see `osvc-ha status`, and repeat this command")
        # Otherwise the agent would take the stop for a failure. A person's freeze stays.
        if not service.instances[orders.local].frozen:
            later.callback(orders.act, path, "thaw_instance")
            orders.act(path, "freeze_instance")
        if not host.wait(lambda: orders.read().object(path).instances[orders.local].frozen, seconds, EVERY):
            raise NotConverged(f"the agent has not frozen the instance after {seconds:g} s; repeat this command")
        _reopen_jobs(path, orders)
        work = Swap(path, orders)
        work.prepare(False)
        work.restart_in_place()


def _reopen_jobs(path: str, orders: Orders) -> None:
    """Let the finished jobs of a frozen instance run again, as `docker compose restart` does."""
    if finished := list_finished(orders.read().object(path)):
        set_keywords(path, [f"{rid}.{TAGS}=" for rid in finished], orders.agent, orders.host)
        if not orders.host.wait(lambda: not list_finished(orders.read().object(path)), orders.seconds, EVERY):
            raise NotConverged(f"the agent has not loaded its config after {orders.seconds:g} s; repeat this command")
