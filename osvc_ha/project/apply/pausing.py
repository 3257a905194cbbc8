"""Stops and starts services without the agents' orchestration. They stay frozen, and the planner thaws them when the change has ended."""

from __future__ import annotations

from collections.abc import Sequence

from osvc_ha.agents.orders import WAITING_AT_ONCE, Orders
from osvc_ha.host import Host
from osvc_ha.machine.engine.sdk import Docker
from osvc_ha.machine.one_offs import end_one_offs
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import answerable
from osvc_ha.plugins.terminal.targets import find_target
from osvc_ha.project.containers import RUNNING, list_rows

REPORT_SECONDS = 15.0
EVERY = 0.2


def stop_own_containers(paths: Sequence[str], orders: Orders) -> None:
    """Stop the containers of services. Their folders stay active, and the agents restart nothing of a frozen service."""
    if not paths:
        return
    orders.for_each(Orders.freeze, [path for path in paths if orders.read().object(path).placed()], "freezing", WAITING_AT_ONCE)
    rows = [row for row in list_rows(paths, orders) if row.health in RUNNING]

    def stop_on_node(node: str) -> None:
        orders.patiently().reach(node).ask(stop_writers, paths, [row.container for row in rows if row.node == node], orders.seconds)

    orders.say("stopping the containers")
    orders.host.sleep(0)
    of_each(stop_on_node, orders.read().alive())


@answerable
def stop_writers(host: Host, paths: Sequence[str], names: Sequence[str], seconds: float) -> None:
    """Stop these containers of this node, and the one-off containers of these services."""
    docker = Docker(host, seconds)
    docker.stop_containers(*names)
    for path in paths:
        end_one_offs(path, docker, host)


def stop_service(path: str, orders: Orders) -> None:
    """Stop a service on all nodes, and keep it frozen."""
    orders.halt(path)
    orders.freeze(path)


def stop_store(path: str, orders: Orders) -> None:
    """Do the same for a store. Its leader comes last, so it hands nothing over, and the agents need not agree on anything."""
    orders.freeze(path)
    stop_replicas(path, orders)
    _stop_instances(path, orders.read().object(path).placed(), orders)
    stop_service(path, orders)


def stop_replicas(path: str, orders: Orders) -> None:
    """Stop all members of a frozen store but its leader."""
    members = orders.read().object(path).placed()
    leader = find_target(path, "", None, None, "", "drill").state()[0] if len(members) > 1 else ""
    if leader:
        _stop_instances(path, [node for node in members if node != leader], orders)


def _stop_instances(path: str, nodes: Sequence[str], orders: Orders) -> None:
    of_each(lambda node: orders.act(path, "stop_instance", node), nodes)
    orders.host.wait(lambda: not {*orders.read().object(path).placed()} & {*nodes}, REPORT_SECONDS, EVERY)


def start_frozen(path: str, nodes: Sequence[str], orders: Orders) -> None:
    """Start a new service on these nodes, and thaw nothing. The agents would need ten seconds to agree on that."""
    service = orders.read().object(path)
    if not all(instance.barred and instance.provisioned for instance in service.instances.values()):
        orders.start(path)
        return
    of_each(lambda node: orders.act(path, "start_instance", node), nodes)
    orders.await_up(path)
