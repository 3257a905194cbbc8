"""osvc-ha retry: let the agents try a failed start again."""

from __future__ import annotations

from collections.abc import Sequence
from typing import List

import click

from osvc_ha.agents.monitors import reports_in
from osvc_ha.agents.om import is_taken, reason_of
from osvc_ha.cli import options, shape
from osvc_ha.cluster.agent_words import spelled
from osvc_ha.cluster.reasons import find_half_started
from osvc_ha.cluster.types import Object
from osvc_ha.host import Host
from osvc_ha.machine.parallel import of_each
from osvc_ha.operations.orders import Orders, list_unprovisioned_standbys, would_provision_twice
from osvc_ha.planner.errors import ApplyError, ConfigError, UnsafePlan

OM_SECONDS, ACCEPT_SECONDS, START_SECONDS = 60.0, 60.0, 900.0


@click.command()
@shape.service
@shape.output
def command(service: str, form: str) -> None:
    """End the order that has failed for SERVICE, clear the failure, and order the start again.

    \b
    osvc-ha retry prod/svc/redis

    It runs `om SERVICE abort`, `clear`, and `provision` or `start`. The agents refuse each for some seconds after the one before, so it
    repeats them. `osvc-ha status SERVICE` shows how the start goes. An instance of which only a part is down is started on its node.
    """
    host = Host()
    reader = options.Source(None, "", host)
    cluster = reader.read()
    found = cluster.object(service)
    if not any(instance.state.endswith("failed") for instance in found.instances.values()):
        if nodes := find_half_started(found, cluster, reports_in(cluster.agent, reader.status, cluster.local)):
            lines = _complete(found, nodes, Orders(START_SECONDS, shape.progress(), host))
            return shape.show(form, {"commands": lines}, [f"{found.path} is started on {', '.join(nodes)}"])
        raise ConfigError(f"{found.path}: no instance has failed; `osvc-ha status {found.path}` shows their state")
    # Agent 3 calls an instance provisioned that has nothing to provision, but only that order unfreezes a new one.
    new = any(instance.provisioned is not True or instance.state.startswith("provision") for instance in found.instances.values())
    if new and would_provision_twice(found):
        Orders(START_SECONDS, shape.progress(), host).start(found.path)
        provision = spelled(cluster.agent, "provision_standby", path=found.path)
        lines = [f"{provision}  # on {node}" for node in list_unprovisioned_standbys(found)]
        return shape.show(form, {"commands": lines}, [f"{found.path} stays on {found.placed()[0]}, and its standbys are provisioned"])
    orders = [["om", found.path.removeprefix("root/"), word] for word in ("abort", "clear", "provision" if new else "start")]
    for argv in orders:
        give_up = host.monotonic() + ACCEPT_SECONDS
        while not is_taken(argv[2], done := host.run(argv, OM_SECONDS)) and "already" not in done.words.replace("already in progress", ""):
            if host.monotonic() > give_up:
                raise ApplyError(f"{' '.join(argv)}: still refused after {ACCEPT_SECONDS:g} s: {reason_of(done)}; see `om mon`")
            host.sleep(1.0)
    lines = [" ".join(argv) for argv in orders]
    return shape.show(form, {"commands": lines}, [*lines, f"the agents start it now; see `osvc-ha status {found.path}`"])


def _complete(service: Object, nodes: Sequence[str], orders: Orders) -> List[str]:
    """Start these instances, and return the commands."""
    if service.topology != "flex" and len(service.placed()) > 1:
        stop = spelled(orders.agent, "stop_instance", path=service.path)
        raise UnsafePlan(
            f"{service.path} has resources up on {', '.join(service.placed())}, and would run twice; run `{stop}` on all but one"
        )
    of_each(lambda node: orders.act(service.path, "start_instance", node), nodes)
    return [f"{spelled(orders.agent, 'start_instance', path=service.path)}  # on {node}" for node in nodes]
