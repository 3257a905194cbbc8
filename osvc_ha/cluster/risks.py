"""Would a service that serves survive the next fault? If not, why. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from osvc_ha.cluster.agent_words import spelled
from osvc_ha.cluster.freezes import Report, Reports
from osvc_ha.cluster.reasons import NODE_DOWN, Reason
from osvc_ha.cluster.types import Cluster, Object


class Examination(NamedTuple):
    """Holds what a node has just found out about its instance of a service. The agent's status of it may be ten minutes old.

    risks: each with its remedy, or "". warnings: resource -> its warnings, for those that were checked.
    containers: those that run. full_directory: a store's data directory that has no room left.
    """

    risks: Sequence[tuple[str, str]] = ()
    warnings: Mapping[str, Sequence[str]] = {}
    containers: Sequence[str] = ()
    full_directory: str | None = None


# Node -> what it has found.
Examinations = Mapping[str, Examination]


def find_risks(
    service: Object, cluster: Cluster, reports: Reports, examined: Examinations, broken_links: Sequence[tuple[str, str]]
) -> Iterator[Reason]:
    """Yield each reason for which a running service is not safe."""
    yield from _find_doubles(service, cluster, examined)
    for node in service.scope:
        if node in cluster.nodes and (absence := _find_absence(service, node, cluster, reports)):
            yield absence
    for near, other in broken_links:
        if near in service.scope and other in service.scope:
            yield Reason(service.path, "", f"{near} and {other} do not reach each other")
    for node, found in examined.items():
        for why, command in found.risks:
            yield Reason(service.path, node, why, command)


def is_frozen_for_failover(service: Object, cluster: Cluster) -> bool:
    """Would a freeze keep the agents from restarting the service, or from moving it to one of its nodes?"""
    if not _fails_over(service):
        return False
    nodes = [node for node in cluster.alive() if node in service.scope]
    return any(cluster.node(node).frozen or (node in service.instances and service.instances[node].frozen) for node in nodes)


def list_warnings(service: Object, cluster: Cluster, reports: Reports, examined: Examinations) -> list[Reason]:
    """Return the warnings of a service's resources on all living nodes. What a node has just found replaces what its agent shows."""
    found = []
    for node in cluster.alive():
        by_resource = dict(reports.get(node, Report()).warnings.get(service.path, {}))
        by_resource.update(examined.get(node, Examination()).warnings)
        lines = dict.fromkeys(line for lines in by_resource.values() for line in lines)
        found += [Reason(service.path, node, line) for line in lines]
    return found


def _fails_over(service: Object) -> bool:
    return service.topology != "flex" and service.orchestrate == "ha"


def _find_doubles(service: Object, cluster: Cluster, examined: Examinations) -> Iterator[Reason]:
    """The agents do not know of a container that was started by hand since their last check."""
    if service.topology == "flex":
        return
    places: dict[str, list[str]] = {}
    for node, found in examined.items():
        for name in found.containers:
            places.setdefault(f"the container {name}", []).append(node)
    doubles = {what: nodes for what, nodes in places.items() if len(nodes) > 1}
    started = [node for node in service.placed() if node in cluster.alive() and service.instances[node].avail == "up"]
    if not doubles and len(started) == 1 and service.instances[started[0]].state == "idle":
        for node, instance in service.instances.items():
            if node not in started and node in cluster.alive() and instance.state == "starting":
                yield Reason(service.path, node, f"its agent is starting it, although it runs on {started[0]}")
    if not doubles and len(started) > 1:
        doubles = {"it": started}
    for what, nodes in doubles.items():
        why = f"{what} runs twice, on {' and '.join(nodes)}"
        stop = spelled(cluster.agent, "stop_instance", path=service.path)
        yield Reason(service.path, "", why, f"{stop}  # on the node that is not to run it")


def _find_absence(service: Object, node: str, cluster: Cluster, reports: Reports) -> Reason | None:
    """Return why one of the service's nodes could not step in."""
    if not cluster.node(node).alive:
        return Reason(service.path, node, NODE_DOWN)
    if not _fails_over(service):
        return None
    instance = service.instances.get(node)
    if instance is None or reports.get(node, Report()).joining:
        return Reason(service.path, node, "its agent is not ready to start the service yet")
    if instance.provisioned is False:
        return Reason(service.path, node, "not provisioned", f"om {service.path.removeprefix('root/')} provision")
    return None
