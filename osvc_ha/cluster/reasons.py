"""Does each service run where it should? If not, why, and which command comes next. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from osvc_ha.cluster.agent_words import FAILED_START, spelled
from osvc_ha.cluster.containers import RESOURCE_PREFIX, lasting_containers
from osvc_ha.cluster.freezes import Report, Reports, is_held
from osvc_ha.cluster.imported import PROJECT
from osvc_ha.cluster.networks import has_table
from osvc_ha.cluster.retries import is_retried
from osvc_ha.cluster.types import Cluster, Instance, Object, Sections

SERVING = "serving"
DEGRADED = "degraded"
DOWN = "down"
STOPPED = "stopped"
RESTING = ("down", "stdby up", "stdby down")
NODE_DOWN = "the node is down, or cut off"
JUST_STARTED = "its agent has just started, and waits for the other nodes"


class Reason(NamedTuple):
    """Why an instance is not up, or with the path "" why a node starts nothing. command: what to run next, or ""."""

    path: str
    node: str
    why: str
    command: str = ""


def state_of(service: Object, cluster: Cluster, reports: Reports) -> str:
    """Judge a service by its instances alone. STOPPED: nothing should run, because a person has stopped it or never started it."""
    instances = [instance for node, instance in service.instances.items() if node in cluster.alive() and instance.avail != "n/a"]
    failed = any(instance.state.endswith("failed") for instance in instances)
    if any(instance.up for instance in instances):
        if waits_for_import(service) or not any(_runs_container(service, reports, instance.node) for instance in instances if instance.up):
            return DOWN
        whole = sum(instance.avail == "up" for instance in instances) >= service.count_wanted()
        return SERVING if whole and not failed and all(instance.avail in ("up", *RESTING) for instance in instances) else DEGRADED

    def is_kept_down(instance: Instance) -> bool:
        barred = instance.barred and not is_held(reports, instance.node, service.path)
        return (
            instance.avail in RESTING
            and not instance.starting
            and (barred or instance.provisioned is False or service.orchestrate in ("", "no"))
        )

    # Without any report on a living node, nobody knows of a stop.
    unheard = not instances and not any(instance.avail == "n/a" for instance in service.instances.values()) and bool(service.scope)
    return DOWN if failed or unheard or not all(map(is_kept_down, instances)) else STOPPED


def waits_for_import(service: Object) -> bool:
    """Has an import made the service, and not given it its containers yet?"""
    return PROJECT in service.env and not has_containers(service.config) and not has_table(service)


def has_containers(config: Sections) -> bool:
    """Does a service's config have a container resource?"""
    return any(rid.startswith(RESOURCE_PREFIX) for rid in config)


def _runs_container(service: Object, reports: Reports, node: str) -> bool:
    """True also for a service that needs none."""
    needed = lasting_containers(service).keys()
    return not needed or bool(needed - set(reports.get(node, Report()).down.get(service.path, ())))


def find_half_started(service: Object, cluster: Cluster, reports: Reports) -> tuple[str, ...]:
    """Return the nodes with an instance of which only a part is down. An agent neither starts nor stops such an instance."""
    idle = (
        instance for instance in service.instances.values() if instance.avail == "warn" and instance.state == "idle" and not instance.barred
    )
    nodes = (node for node in map(cluster.node, (instance.node for instance in idle)) if node.alive and not node.frozen)
    return tuple(node.name for node in nodes if reports.get(node.name, Report()).down.get(service.path))


def of_nodes(cluster: Cluster, reports: Reports) -> Iterator[Reason]:
    """Yield the living nodes on which the agent starts nothing."""
    for name in cluster.alive():
        unfreeze = _on(name, spelled(cluster.agent, "thaw_node"))
        if reports.get(name, Report()).joining:
            yield Reason("", name, JUST_STARTED)
        elif cluster.node(name).held:
            yield Reason("", name, *_explain_hold(name, cluster, reports))
        elif cluster.node(name).frozen:
            yield Reason("", name, "frozen by a person or a drain", unfreeze)


def _explain_hold(name: str, cluster: Cluster, reports: Reports) -> tuple[str, str]:
    """Return why osvc_ha has frozen a node, and the remedy."""
    alive = cluster.alive()
    missing = " and ".join(sorted(set(cluster.nodes) - set(alive)))
    if missing and not cluster.quorum_enabled:
        why = f"cluster.quorum is off, so {missing} may still run services"
        return f"starts nothing: {why}", _on(f"{name}, if {missing} is off", spelled(cluster.agent, "thaw_node"))
    if not cluster.has_majority():
        remedy = "start the missing nodes; if they are lost for good: osvc-ha recover SERVICE"
        return f"starts nothing, and has paused its applications: only {len(alive)} of {len(cluster.nodes)} nodes are up", remedy
    heard = [report.sees for node, report in reports.items() if node in alive and report.sees]
    if len(set(heard)) > 1:
        return "starts nothing while the nodes do not all hear each other; what runs goes on", ""
    if all(cluster.node(node).frozen and not cluster.node(node).held for node in alive if node != name):
        return "starts nothing, because a person has frozen all other nodes", _on(name, spelled(cluster.agent, "thaw_node"))
    return "starts nothing for now; osvc_ha undoes that by itself", _on(name, "tail /run/osvc_ha/node/node.log")


def of_instances(service: Object, cluster: Cluster, reports: Reports) -> Iterator[Reason]:
    """Yield each instance that is not up, unless the service is complete without it; and each that is frozen."""
    state = state_of(service, cluster, reports)
    if waits_for_import(service):
        yield Reason(
            service.path, "", "it has no container, because its import has not ended", "osvc-ha import data --yes  # in the project"
        )
        return
    for node in service.scope:
        instance = service.instances.get(node)
        if state != SERVING and node in cluster.nodes and (instance is None or instance.avail != "up" or not cluster.node(node).alive):
            yield Reason(service.path, node, *_why(service, node, instance, cluster, reports))
        elif instance is not None and instance.frozen and not is_held(reports, node, service.path):
            why = "frozen, so the agent starts nothing of it there, not even after a reboot"
            yield Reason(service.path, node, why, _on(node, spelled(cluster.agent, "thaw_instance", path=service.path)))


def _why(service: Object, node: str, instance: Instance | None, cluster: Cluster, reports: Reports) -> tuple[str, str]:
    path = service.path
    report = reports.get(node, Report())
    om = f"om {path.removeprefix('root/')}"
    look = _on(node, spelled(cluster.agent, "instance_status", path=path))
    lines = report.lines.get(path, ())
    warnings = "; ".join(text for level, text in lines if level != "info")
    error = next((text.partition(": ")[2] for _, text in lines if text.startswith(FAILED_START)), "")
    if not cluster.node(node).alive:
        return NODE_DOWN, ""
    if instance is None:
        return "its agent has not reported this instance yet", look
    if instance.state.endswith("failed"):
        when = "or wait: the node tries again by itself" if is_retried(service, node, cluster) else "when the cause is fixed"
        return f"{instance.state}: {error or warnings or f'see `{om} logs`'}", f"osvc-ha retry {path}  # {when}"
    if instance.state != "idle":
        return "; ".join(filter(None, (f"the agent is at work: {instance.state}", error or warnings))), ""
    if instance.provisioned is False:
        return "not provisioned", f"{om} provision"
    if instance.barred and not instance.up:
        if is_held(reports, node, path):
            return "osvc_ha is stopping it there", ""
        if instance.stopped and not service.placed():
            return "stopped, or its deploy has not ended", f"{om} start"
        if instance.stopped:
            return "stopped", _on(node, spelled(cluster.agent, "unstop_instance", path=path))
        if not service.placed():
            return "frozen by a stop or a freeze, or its deploy has not ended", f"{om} start"
        return "frozen by a stop or a freeze", _on(node, spelled(cluster.agent, "thaw_instance", path=path))
    if not instance.up and (cluster.node(node).frozen or report.joining):
        return "its node starts nothing", ""
    if node in find_half_started(service, cluster, reports):
        down = f"{', '.join(report.down[path])} down"
        return f"warn: {'; '.join(filter(None, (down, error or warnings)))}", f"osvc-ha retry {path}"
    return f"{instance.avail}: {error or warnings or 'the agent has not started it'}", look


def _on(node: str, command: str) -> str:
    return f"{command}  # on {node}"
