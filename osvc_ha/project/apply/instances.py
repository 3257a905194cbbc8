"""Makes this node's instances ready to take over. One request does that for many services, because each request costs a process."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from osvc_ha.agents.om_commands import act_on_instance
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.types import Instance
from osvc_ha.host import Host
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import HaError, NotConverged
from osvc_ha.project.plan.revision import read_version

LOAD_SECONDS = 60.0
EVERY = 0.3


@answerable
def provision_instances(host: Host, waves: Sequence[Mapping[str, str]], seconds: float) -> None:
    """Provision and thaw instances of services that run elsewhere. waves: each maps a path to the version that the caller has seen."""
    orders = Orders(seconds, lambda line: None, host)
    failures = []
    for wave in waves:
        try:
            orders.for_each(lambda _, path: _provision_instance(path, wave[path], orders), wave)  # noqa: B023
        except HaError as error:
            # The later ones must not wait for that, because a service with an unprovisioned instance does not fail over.
            failures.append(error)
    if failures:
        raise failures[0]


@answerable
def thaw_instances(host: Host, paths: Sequence[str], seconds: float) -> None:
    """Thaw instances."""
    orders = Orders(seconds, lambda line: None, host)
    orders.for_each(lambda _, path: act_on_instance(path, "thaw_instance", orders.agent, host), paths)


def _provision_instance(path: str, version: str, orders: Orders) -> None:
    def find_instance() -> Instance | None:
        service = orders.read().objects.get(path)
        return service.instances.get(orders.local) if service and read_version(service) == version else None

    if not orders.host.wait(lambda: find_instance() is not None, LOAD_SECONDS, EVERY):
        raise NotConverged(f"{path}: the agent has not loaded its config after {LOAD_SECONDS:g} s; `osvc-ha doctor` checks the heartbeats")
    service = orders.read().object(path)
    own = service.instances[orders.local]
    if own.state.endswith("failed"):
        orders.clear(path)
    if service.topology == "flex" and not (own.up and own.provisioned):
        act_on_instance(path, "provision_leader", orders.agent, orders.host, orders.seconds)
    elif not own.up and (not own.provisioned or own.state == "provision failed"):
        act_on_instance(path, "provision_standby", orders.agent, orders.host, orders.seconds)
    else:
        return
    # A new instance is frozen.
    act_on_instance(path, "thaw_instance", orders.agent, orders.host)
