"""For `status`: each node examines itself when it is asked. So the answer is fresh, and an idle node does no work for it."""

from __future__ import annotations

import os
import shlex
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from osvc_ha.admin.audit.gather import find_lacking_here
from osvc_ha.admin.audit.knowledge import from_configs
from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.holds import UNFIT
from osvc_ha.agents.resource import LastStart
from osvc_ha.agents.siblings import list_resources
from osvc_ha.agents.sources.engine_rules import has_lost_rules
from osvc_ha.cluster.containers import lasting_containers
from osvc_ha.cluster.risks import Examination
from osvc_ha.cluster.sickness import LOST_RULES
from osvc_ha.cluster.types import Cluster, Object, filled
from osvc_ha.host import Host
from osvc_ha.machine.engine.values import DOCKER, PODMAN
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import Peer, answerable
from osvc_ha.machine.ssh import split_via
from osvc_ha.node.alerts.disks import measure_disks
from osvc_ha.node.sickness.disks import find_disk_faults, list_directories
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.reconcile import judge
from osvc_ha.planner.registry import find_systems, load_system
from osvc_ha.planner.types import Status, System, Verb
from osvc_ha.plugins.terminal import options, targets
from osvc_ha.plugins.terminal.service import Evaluated, evaluate_quickly, is_disabled, read_service_keywords

# A node that has just died must not hold up the status for long.
SECONDS = 10.0
SECONDS_PER_SERVICE = 0.3
AT_ONCE = 8
ENGINES = (DOCKER, PODMAN)
FULL_PERCENT = 98
# No service writes there.
BOOT_DISKS = ("/boot", "/efi")
# With less room, the next page or journal of a store does not fit.
LEAST_BYTES = 2**20
Risk = tuple[str, str]


class Survey(NamedTuple):
    """Holds the answers. found: service -> node -> its examination. errors: node -> why it has not answered.

    heard: node -> the nodes whose heartbeat it hears. No agent tells that reliably of another one.
    """

    found: Mapping[str, Mapping[str, Examination]] = {}
    errors: Mapping[str, str] = {}
    heard: Mapping[str, frozenset[str]] = {}


class Examined(NamedTuple):
    """Holds one node's answer: whose heartbeat it hears, and its examination of each service."""

    heard: frozenset[str]
    services: dict[str, Examination]


def examine_nodes(cluster: Cluster, paths: Collection[str], reader: options.Source, via: str, host: Host) -> Survey:
    """Ask the living nodes of these services, side by side."""
    split_via(via)
    nodes = [node for node in cluster.alive() if any(node in cluster.object(path).scope for path in paths)]
    seconds = SECONDS + SECONDS_PER_SERVICE * len(paths)
    errors = {}
    heard = {}

    def examine(node: str) -> Mapping[str, Examination]:
        if node == cluster.local:
            return examine_here(cluster, paths, reader, host)
        try:
            answer = Peer(node, False, host, seconds, via).ask(examine_for_peer, node, list(paths))
        except HaError as error:
            errors[node] = str(error).removeprefix(f"{node}: ")
            return {}
        heard[node] = answer.heard
        return answer.services

    answers = of_each(examine, nodes)
    return Survey({path: {node: answers[node][path] for node in nodes if path in answers[node]} for path in paths}, errors, heard)


@answerable
def examine_for_peer(host: Host, node: str, paths: list[str]) -> Examined:
    """Examine this node for the status on another one."""
    origin = targets.read_origin()
    reader = options.Source(origin.snapshot, origin.node, host)
    cluster = reader.read()
    targets.refuse_other_node(node, cluster.local)
    return Examined(frozenset(cluster.alive()), examine_here(cluster, paths, reader, host))


def needs_examination(service: Object) -> bool:
    """Can only its own nodes tell whether the service is safe? A store's servers answer every node."""
    systems = map(load_system, list_resources(service.config).values())
    return bool(_list_containers(service)) or any(system.reporting.risks for system in systems)


def examine_here(cluster: Cluster, paths: Collection[str], reader: options.Source, host: Host) -> dict[str, Examination]:
    """Examine this node's instances of these services."""
    services = {path: service for path, service in cluster.objects.items() if path in paths and cluster.local in service.scope}
    sick_disks = list(_find_sick_disks(cluster, host))
    engine_faults = list(_find_engine_faults(cluster.local, reader, host)) if any(map(_list_containers, services.values())) else []
    evaluated = evaluate_quickly(cluster, reader.evaluated)
    profiles = from_configs(cluster).profiles

    def examine(path: str) -> Examination:
        service = services[path]
        instance = service.instances.get(cluster.local)
        containers = _list_containers(service)
        risks = [*sick_disks, *(engine_faults if containers else ())]
        if containers and reader.problems:
            return Examination(risks)
        described = {name: open_engine(engine, host).find_container(name) for name, engine in containers.items()}
        running = [name for name, container in described.items() if container and container.is_running]
        if instance is not None and instance.state == "start failed":
            risks += [(error, "") for error in list_trigger_errors(service, host)]
        # During a start or a stop, a part is missing by design.
        if instance is None or instance.state != "idle":
            return Examination(risks, containers=running)
        if instance.up:
            risks += [(f"the container {name} does not run", f"osvc-ha logs {path}") for name in containers if name not in running]
        elif service.topology != "flex" and service.orchestrate == "ha":
            lacking = (need for need in find_lacking_here(profiles[path].needs, host) if not need.startswith("origin "))
            risks += [(f"this standby lacks the {need}, so it may not start", "osvc-ha audit  # has the remedy") for need in lacking]
        found = _examine_resources(service, instance.up, cluster, evaluated, host)
        return found._replace(risks=[*risks, *found.risks], containers=running)

    return of_each(examine, services, AT_ONCE)


def list_trigger_errors(service: Object, host: Host) -> list[str]:
    """Return why our triggers have refused the last start, as a folder's does. The agent's status has only the errors of resources."""
    others = sorted(service.config.keys() - list_resources(service.config).keys())
    return [error for rid in others if (error := LastStart(service.path, rid, host).error())]


def _list_containers(service: Object) -> dict[str, str]:
    """Map each container that has to run to its engine."""
    engines = {name: filled(service.config[rid].get("type", ENGINES[0]), service) for rid, name in lasting_containers(service).items()}
    return {name: engine for name, engine in engines.items() if engine in ENGINES}


def _find_sick_disks(cluster: Cluster, host: Host) -> Iterator[Risk]:
    """Yield the disks that this node hands over for, and each other one that is nearly full."""
    faults = find_disk_faults(list_directories(cluster, host), strictly=UNFIT.exists())
    for fault in faults:
        yield fault.why, f"{fault.remedy}  # on {cluster.local}"
    for point, share in measure_disks(host).items():
        if share >= FULL_PERCENT and not point.startswith(BOOT_DISKS) and all(fault.point != point for fault in faults):
            yield f"the disk {point} is full ({share} %)", f"du -xh -d 2 {shlex.quote(point)}  # on {cluster.local}"


def _find_engine_faults(local: str, reader: options.Source, host: Host) -> Iterator[Risk]:
    for problem in reader.problems:
        yield problem.message, ""
    try:
        if has_lost_rules(host):
            yield LOST_RULES.why, f"{LOST_RULES.remedy}  # on {local}; restarts its containers"
    except HaError as error:
        yield f"Docker's firewall rules cannot be read: {error}", ""


def _examine_resources(service: Object, is_up: bool, cluster: Cluster, evaluated: Evaluated, host: Host) -> Examination:
    """Check the resources that no follower checks. The agent shows a follower's findings at once."""
    risks: list[str] = []
    warnings = {}
    full_directory = None
    for rid, name in list_resources(service.config).items():
        system = load_system(name)
        is_store = is_up and name in find_systems("backup")
        if not system.reporting.risks and not is_store:
            continue
        try:
            if is_disabled(evaluated(service.path, rid)):
                continue
            config = system.parse(read_service_keywords(system, service.path, rid, evaluated, host))
            if is_store:
                full_directory = _find_full_directory(Path(config.directory))
            else:
                found, lines = _check_resource(system, config, is_up, cluster, host)
                risks += found
                warnings[rid] = lines
        except HaError as error:
            risks.append(f"{rid} cannot be checked: {error}")
    return Examination([(why, "") for why in dict.fromkeys(risks)], warnings if is_up else {}, (), full_directory)


def _check_resource(
    system: System[Any, Any, Any], config: Any, is_up: bool, cluster: Cluster, host: Host
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the risks and the warnings."""
    assert system.reporting.risks
    actual = system.observe(config, cluster, host)
    risks = system.reporting.risks(actual, system.desired(config, cluster, Verb.START))
    health = judge(system, config, cluster, actual)
    if is_up and health.status is not Status.UP:
        risks += health.lines or (f"its resource {system.name} is {health.status.value}",)
    return risks, health.lines


def _find_full_directory(directory: Path) -> str | None:
    # The store's own status names a directory that is missing.
    with suppress(OSError):
        room = os.statvfs(directory)
        if room.f_bavail * room.f_frsize < LEAST_BYTES:
            return str(directory)
    return None
