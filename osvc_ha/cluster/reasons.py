"""Does each service run where it should? If not, why, and which command comes next. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple, Optional, Tuple

from osvc_ha.cluster.agent_words import FAILED_START, spelled
from osvc_ha.cluster.freezes import NODE, Report, Reports, by_the_agent, hindrance
from osvc_ha.cluster.types import Cluster, Instance, Object

SERVING, DEGRADED, DOWN, STOPPED = "serving", "degraded", "down", "stopped"
RESTING = ("down", "stdby up", "stdby down")


class Reason(NamedTuple):
    """Why an instance is not up, or with the path "" why a node starts nothing. command: what to run next, or ""."""

    path: str
    node: str
    why: str
    command: str = ""


def state_of(service: Object, cluster: Cluster, reports: Reports) -> str:
    """By its instances alone. STOPPED: nothing should run, because a person has stopped it or never started it."""
    instances = [one for node, one in service.instances.items() if node in cluster.alive() and one.avail != "n/a"]
    failed = any(one.state.endswith("failed") for one in instances)
    if any(one.up for one in instances):
        whole = sum(one.avail == "up" for one in instances) >= _wanted(service)
        return SERVING if whole and not failed and all(one.avail in ("up", *RESTING) for one in instances) else DEGRADED

    def is_held(one: Instance) -> bool:
        frozen = one.frozen and service.path not in by_the_agent(cluster, reports, one.node)
        return one.avail in RESTING and not one.starting and (frozen or one.provisioned is False or service.orchestrate in ("", "no"))

    # Without any report on a living node, nobody knows of a stop.
    unheard = not instances and not any(one.avail == "n/a" for one in service.instances.values()) and bool(service.scope)
    return DOWN if failed or unheard or not all(map(is_held, instances)) else STOPPED


def _wanted(service: Object) -> int:
    keys = service.config.get("DEFAULT", {})
    said = keys.get("flex_target") or keys.get("flex_min") or "1"
    if service.topology != "flex":
        return 1
    return min(int(said), len(service.scope)) if said.isascii() and said.isdecimal() else len(service.scope) if "#nodes" in said else 1


def of_nodes(cluster: Cluster, reports: Reports) -> Iterator[Reason]:
    """The living nodes on which the agent starts nothing."""
    for name in cluster.alive():
        unfreeze = _on(name, spelled(cluster.agent, "thaw_node"))
        if reports.get(name, Report()).state in ("init", "rejoin"):
            yield Reason("", name, "its agent has just started, and waits for the other nodes")
        elif NODE in by_the_agent(cluster, reports, name):
            why = hindrance(cluster, reports)
            then = "start the missing nodes; if they are lost for good: osvc-ha recover SERVICE" if not cluster.has_majority() else ""
            yield Reason("", name, f"frozen by its agent at the start; {why or 'the hook undoes that'}", then or _on(name, "osvc-ha thaw"))
        elif cluster.node(name).frozen:
            who = "by a person or a drain, or by its agent where the hook is missing" if name in reports else "by its agent or a person"
            yield Reason("", name, f"frozen {who}", unfreeze)


def of_instances(service: Object, cluster: Cluster, reports: Reports) -> Iterator[Reason]:
    """Each instance that is not up, unless the service is complete without it; and each that is frozen."""
    state = state_of(service, cluster, reports)
    for node in service.scope:
        one = service.instances.get(node)
        if state != SERVING and node in cluster.nodes and (one is None or one.avail != "up" or not cluster.node(node).alive):
            yield Reason(service.path, node, *_why(service, node, one, cluster, reports))
        elif one is not None and one.frozen:
            why = "frozen, so the agent starts nothing of it there, not even after a reboot"
            yield Reason(service.path, node, why, _on(node, spelled(cluster.agent, "thaw_instance", path=service.path)))


def _why(service: Object, node: str, one: Optional[Instance], cluster: Cluster, reports: Reports) -> Tuple[str, str]:
    path, report = service.path, reports.get(node, Report())
    om, look = f"om {path.removeprefix('root/')}", _on(node, spelled(cluster.agent, "instance_status", path=path))
    lines = report.lines.get(path, ())
    warnings = "; ".join(text for level, text in lines if level != "info")
    error = next((text.partition(": ")[2] for _, text in lines if text.startswith(FAILED_START)), "")
    if not cluster.node(node).alive:
        return "the node is down, or cut off", ""
    if one is None:
        return "its agent has not reported this instance yet", look
    if one.state.endswith("failed"):
        return f"{one.state}: {error or warnings or f'see `{om} logs`'}", f"osvc-ha retry {path}  # when the cause is fixed"
    if one.state != "idle":
        return "; ".join(filter(None, (f"the agent is at work: {one.state}", error or warnings))), ""
    if one.provisioned is False:
        return "not provisioned", f"{om} provision"
    if one.frozen and not one.up:
        own = path in by_the_agent(cluster, reports, node)
        if not own and not service.placed():
            return "frozen by a stop or a freeze, or its deploy has not ended", f"{om} start"
        why = "frozen by its agent at the start" if own else "frozen by a stop or a freeze"
        return why, _on(node, spelled(cluster.agent, "thaw_instance", path=path))
    if not one.up and (cluster.node(node).frozen or report.state in ("init", "rejoin")):
        return "its node starts nothing", ""
    return f"{one.avail}: {error or warnings or 'the agent has not started it'}", look


def _on(node: str, command: str) -> str:
    return f"{command}  # on {node}"
