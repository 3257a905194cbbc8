"""Gives this node the guard, or takes it away. The order of the parts never leaves the node without a way to give up its services."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from osvc_ha.admin.install import agent_unit, kernel, node_process
from osvc_ha.admin.install.settings import SET_CLUSTER, SET_NODE, Configs, list_notes, plan_settings
from osvc_ha.agents import holds
from osvc_ha.agents.feed import Feed, local_name
from osvc_ha.agents.om import Om
from osvc_ha.cluster.freezes import NODE
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.types import Plan, Step

THIS_NODE = "this node"


class Outcome(NamedTuple):
    """The steps that were taken or are to do, and what the operator has to know."""

    steps: Plan = ()
    notes: tuple[str, ...] = ()


def list_missing_parts(agent: str, host: Host) -> Plan:
    """Return the steps that this machine needs for the guard, without those in the agent's configs."""
    return (*node_process.plan_steps(False, host), *agent_unit.plan_steps(agent, False, host), *kernel.plan_steps(False, host))


def add_guard(om: Om, is_silent: bool, is_dry: bool, host: Host) -> Outcome:
    """Start the guard, and only then tell the agent to leave a split to it. is_silent: `om` does not answer."""
    steps = (
        *_take_each(tuple(kernel.plan_steps(False, host)), kernel.take_step, is_dry, host),
        *_take_each(tuple(node_process.plan_steps(False, host)), node_process.take_step, is_dry, host),
        *_take_each(tuple(agent_unit.plan_steps(om.version, False, host)), agent_unit.take_step, is_dry, host),
    )
    if is_silent:
        return Outcome(steps)
    configs = _read_configs(om, host)
    return Outcome((*steps, *_write_settings(tuple(plan_settings(configs, False)), om, is_dry)), list_notes(configs))


def prepare_removal(om: Om, is_dry: bool, host: Host) -> Plan:
    """Give a split back to the agent. HaError, with nothing changed, when `om` does not answer."""
    of_agent = _write_settings(tuple(plan_settings(_read_configs(om, host), True)), om, is_dry)
    return (*of_agent, *_take_each(tuple(agent_unit.plan_steps(om.version, True, host)), agent_unit.take_step, is_dry, host))


def end_guard(of_process: Plan, om: Om, is_dry: bool, host: Host) -> Outcome:
    """End the guard, and undo what it has left. The links have to be gone, so that no new one begins."""
    steps = (
        *_take_each(of_process, node_process.take_step, is_dry, host),
        *_take_each(tuple(kernel.plan_steps(True, host)), kernel.take_step, is_dry, host),
    )
    released = _release_holds(_read_cluster(host), om.version, is_dry, host)
    return Outcome((*steps, *released.steps), released.notes)


def _take_each(steps: Plan, take: Callable[[Step, Host], None], is_dry: bool, host: Host) -> Plan:
    for step in () if is_dry else steps:
        take(step, host)
    return steps


def _read_cluster(host: Host) -> Cluster | None:
    try:
        return Feed(host).read()
    except HaError:
        return None


def _read_configs(om: Om, host: Host) -> Configs:
    return Configs(om.version, local_name(), om.cluster_config(), om.read_node_config(), _read_cluster(host))


def _write_settings(steps: Plan, om: Om, is_dry: bool) -> Plan:
    """Write each config once, so that no node gets quorum while it would still crash."""
    for do, write in ((SET_NODE, om.set_node), (SET_CLUSTER, om.set_cluster)):
        values = {step.on: step.arg("value") for step in steps if step.do == do}
        if values and not is_dry:
            write(values)
    return steps


def _release_holds(cluster: Cluster | None, agent: str, is_dry: bool, host: Host) -> Outcome:
    """Unfreeze what osvc_ha has frozen. Without a majority, the agent would then start the services of the other nodes."""
    paths: Sequence[str] = sorted(cluster.objects_here()) if cluster else ()
    held = [key for key in (*paths, NODE) if holds.is_held(key)]
    if held and not (cluster and cluster.has_majority()):
        return Outcome((), ("this node stays frozen, because it does not hear a majority; run this again when it does",))
    for key in () if is_dry else held:
        if key == NODE:
            holds.release_node(host)
        else:
            holds.release_instance(key, agent, host)
    return Outcome(tuple(Step("release", key or THIS_NODE, "osvc_ha has frozen it") for key in held))
