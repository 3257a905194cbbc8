"""osvc-ha retry: let the agents try a failed start again."""

from __future__ import annotations

from collections.abc import Sequence

import click

from osvc_ha.agents.monitors import reports_in
from osvc_ha.agents.om_commands import repeat_failed_order
from osvc_ha.agents.orders import Orders, would_provision_twice
from osvc_ha.cluster.agent_words import spelled
from osvc_ha.cluster.reasons import find_half_started
from osvc_ha.cluster.types import Object
from osvc_ha.host import Host
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.plugins.terminal import options, shape

START_SECONDS = 900.0


@click.command()
@shape.service
@shape.output
def command(service: str, form: str) -> None:
    """End the order that has failed for SERVICE, clear the failure, and order the start again.

    \b
    osvc-ha retry prod/svc/redis

    With orchestrate=ha, each node repeats a failed start by itself. A failed provision needs this command.

    It runs `om SERVICE abort`, `clear`, and `provision` or `start`. The agents refuse each for some seconds after the one before, so it
    repeats them. `osvc-ha status SERVICE` shows how the start goes. An instance of which only a part is down is started on its node.
    """
    host = Host()
    reader = options.Source(None, "", host)
    cluster = reader.read()
    found = cluster.object(service)
    if not any(instance.state.endswith("failed") for instance in found.instances.values()):
        if nodes := find_half_started(found, cluster, reports_in(cluster.agent, reader.status, cluster.local)):
            return _complete_instances(found, nodes, form, host)
        # No error, because a node may just have tried again by itself.
        return shape.show(
            form, {"commands": []}, [f"{found.path}: no instance has failed; `osvc-ha status {found.path}` shows their state"]
        )
    # Agent 3 calls an instance provisioned that has nothing to provision, but only that order unfreezes a new one.
    new = any(instance.provisioned is not True or instance.state.startswith("provision") for instance in found.instances.values())
    if new and would_provision_twice(found):
        return _provision_standbys(found.path, form, host)
    return _repeat_order(found.path, "provision" if new else "start", form, host)


def _provision_standbys(path: str, form: str, host: Host) -> None:
    orders = Orders(START_SECONDS, shape.progress(), host)
    orders.start(path)
    cluster = orders.read()
    placed = ", ".join(cluster.object(path).placed())
    standbys = ", ".join(cluster.standbys(path)) or "none"
    shape.show(form, {"commands": orders.given}, [f"{path} runs on {placed}; standbys: {standbys}"])


def _repeat_order(path: str, order: str, form: str, host: Host) -> None:
    lines = repeat_failed_order(path, order, host)
    shape.show(form, {"commands": lines}, [*lines, f"the agents start it now; see `osvc-ha status {path}`"])


def _complete_instances(service: Object, nodes: Sequence[str], form: str, host: Host) -> None:
    orders = Orders(START_SECONDS, shape.progress(), host)
    if service.topology != "flex" and len(service.placed()) > 1:
        stop = spelled(orders.agent, "stop_instance", path=service.path)
        raise UnsafePlan(
            f"{service.path} has resources up on {', '.join(service.placed())}, and would run twice; run `{stop}` on all but one"
        )
    of_each(lambda node: orders.act(service.path, "start_instance", node), nodes)
    shape.show(form, {"commands": sorted(orders.given)}, [f"{service.path} is started on {', '.join(nodes)}"])
