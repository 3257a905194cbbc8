"""Which services a node gives up without the backing of a majority (majority.py), and what becomes of them afterwards. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum
from typing import NamedTuple

from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.containers import RESOURCE_PREFIX, is_on, lasting_containers, name_container
from osvc_ha.cluster.conventions import MIRROR, locate_application
from osvc_ha.cluster.freezes import NODE, Report, Reports, find_persons_freeze
from osvc_ha.cluster.majority import Backing, Standing, Terms, is_steady
from osvc_ha.cluster.our_resources import is_of, values_of
from osvc_ha.cluster.types import Cluster, Instance, Object

STOP_WITHOUT_AGENT = "osvc.stop_without_agent"
# Our resources that a pause of the containers leaves harmless.
PAUSABLE_SYSTEMS = ("application", "folder", "drbd", "volumes")
# These resources of our templates run no program.
MARKS = ("app#0active", "app#0drivers")
STORAGE_GROUPS = ("fs", "disk", "volume")
# A paused service serves nobody. If a broken link hides for so long whether it runs elsewhere, the node that knows has to decide.
BLIND_SECONDS = 10.0
# The same holds for a peer that does not tell.
UNDECIDED_SECONDS = 30.0


class Duty(NamedTuple):
    """Holds what a node has to know of a failover service when it cannot ask its daemon.

    runs_here: also if it is starting or stopping. containers: (engine, name). directory: of an application; None for another service.
    identity, programs: its id, and the resources that run the user's own programs.
    may_pause: all that it runs is in its containers. outlives_daemon: DRBD refuses its second start, or its owner accepts one.
    rivals: the other nodes, without those on which a person has frozen it or everything.
    """

    runs_here: bool
    rivals: tuple[str, ...]
    identity: str = ""
    containers: tuple[tuple[str, str], ...] = ()
    programs: tuple[str, ...] = ()
    directory: str | None = None
    may_pause: bool = False
    keeps_data: bool = False
    outlives_daemon: bool = False
    has_mirror: bool = False


class Elsewhere(NamedTuple):
    """Holds what the other nodes say of a service.

    running: the nodes that run or start it. is_undecided: one is about to, or has not told yet.
    was_started: whether one has started it after this node; None if not all can tell.
    """

    running: frozenset[str] = frozenset()
    is_undecided: bool = False
    was_started: bool | None = None


class Fate(Enum):
    """What becomes of a paused service."""

    WAIT = "wait"
    RESUME = "resume"
    STOP = "stop"


def is_failover(service: Object) -> bool:
    """Would the agents start this service on another node, when they miss the one that runs it?"""
    return service.topology != "flex" and service.orchestrate == "ha" and len(service.scope) > 1


def find_duties(cluster: Cluster, reports: Reports, earlier: Mapping[str, Duty]) -> dict[str, Duty]:
    """Return this node's duties by service. A daemon that starts or ends knows only some of its instances, so the others keep theirs."""
    is_complete = reports.get(cluster.local, Report()).state == "idle"
    duties = {path: duty for path, duty in earlier.items() if path in cluster.objects or not is_complete}
    for path, service in cluster.objects.items():
        instance = service.instances.get(cluster.local)
        if not service.config or instance is None or instance.avail == "undef":
            continue
        duties.pop(path, None)
        if is_failover(service):
            rivals = _list_rivals(service, cluster, reports, earlier.get(path))
            duties[path] = _describe_duty(service, _is_active(instance), rivals)
    return duties


def _is_active(instance: Instance) -> bool:
    return instance.up or instance.state in ("starting", "restarting", "provisioning")


def _list_rivals(service: Object, cluster: Cluster, reports: Reports, earlier: Duty | None) -> tuple[str, ...]:
    """A missing node stays what it was."""
    rivals = []
    for node in service.scope:
        if node == cluster.local or node not in cluster.nodes:
            continue
        if node in service.instances:
            is_rival = all(find_persons_freeze(cluster, reports, node, key) is None for key in (NODE, service.path))
        else:
            is_rival = earlier is None or node in earlier.rivals
        if is_rival:
            rivals.append(node)
    return tuple(rivals)


def _describe_duty(service: Object, runs_here: bool, rivals: tuple[str, ...]) -> Duty:
    resources = {rid: keys for rid, keys in service.config.items() if "#" in rid and not is_on(service, keys, "disable")}
    containers = tuple(
        ("podman" if keys.get("type") == "podman" else "docker", name_container(service, rid))
        for rid, keys in resources.items()
        if rid.startswith(RESOURCE_PREFIX)
    )
    directory = next((written or locate_application(service.path) for written in values_of(service, "application", "directory")), None)
    is_all_in_containers = bool(lasting_containers(service)) and all(_is_harmless(rid, keys) for rid, keys in resources.items())
    has_drbd = any(is_of("drbd", keys) or " resource drbd " in keys.get("blocking_pre_start", "") for keys in resources.values())
    return Duty(
        runs_here,
        rivals,
        identity=service.config.get("DEFAULT", {}).get("id", ""),
        containers=containers,
        programs=tuple(rid for rid, keys in resources.items() if _is_program(rid, keys) and not is_on(service, keys, "standby")),
        directory=directory,
        may_pause=directory is not None and is_all_in_containers,
        keeps_data=any(rid.partition("#")[0] in STORAGE_GROUPS for rid in resources),
        outlives_daemon=has_drbd or not is_on(service, service.env, STOP_WITHOUT_AGENT, True),
        has_mirror=MIRROR in values_of(service, "folder", "method"),
    )


def _is_program(rid: str, keys: Mapping[str, str]) -> bool:
    """Our own resources end quickly at their stop, and some of their processes serve other services too."""
    is_ours = keys.get("type", "").startswith("ha") or "osvc-ha resource " in keys.get("start", "")
    return rid.startswith("app#") and rid not in MARKS and not is_ours


def _is_harmless(rid: str, keys: Mapping[str, str]) -> bool:
    """Does this resource do nothing while the containers are paused? An address would still answer, and a task would still run."""
    group = rid.partition("#")[0]
    if group == "app":
        return rid in MARKS or any(is_of(system, keys) for system in PAUSABLE_SYSTEMS)
    return group not in ("ip", "share", "task")


def must_give_up(duty: Duty, backing: Backing) -> bool:
    """Must this node pause or stop a service now?"""
    if not duty.runs_here or not duty.rivals or not backing.is_lost:
        return False
    return backing.standing is Standing.OUTVOTED or not duty.outlives_daemon


def look_elsewhere(service: Object, cluster: Cluster, reports: Reports) -> Elsewhere:
    """Return what the other nodes say of a service."""
    others = [other for other in cluster.other_instances(service.path) if other.node in cluster.nodes]
    starts = {node: reports.get(node, Report()).starts.get(service.path) for node in service.scope}
    own = starts.get(cluster.local)
    here = service.instances.get(cluster.local)
    if own is not None and here and here.state == "starting":
        # The agent reports a start only at its end.
        own = reports[cluster.local].changes.get(service.path, own)
    was_started: bool | None = None
    if own is not None and any(start is not None and start > own for start in starts.values()):
        was_started = True
    elif None not in starts.values():
        was_started = False
    is_about_to = any(other.starting or other.avail == "undef" or other.state == "init" for other in others)
    running = frozenset(other.node for other in others if _is_active(other) and not other.leaving)
    return Elsewhere(running, is_about_to or bool(cluster.untold(service.path)), was_started)


def choose_fate(duty: Duty, elsewhere: Elsewhere, backing: Backing, terms: Terms) -> Fate:
    """Return what becomes of a paused service. After a stop the agents place it anew, and its folder decides which copy is the newest."""
    if elsewhere.running:
        return Fate.STOP
    if backing.standing is Standing.DOUBTFUL and backing.lasted >= BLIND_SECONDS:
        return Fate.STOP
    if not is_steady(backing, terms):
        return Fate.WAIT
    if elsewhere.is_undecided:
        return Fate.WAIT if backing.lasted < UNDECIDED_SECONDS else Fate.STOP
    # Another node may have run it meanwhile, and then this node's data is old.
    if elsewhere.was_started or (elsewhere.was_started is None and duty.keeps_data):
        return Fate.STOP
    return Fate.RESUME


def list_runners(service: Object) -> tuple[str, ...]:
    """Return the nodes on which a service runs at rest. A failover service must have one at most."""
    instances = (service.instances.get(node) for node in service.scope)
    return tuple(instance.node for instance in instances if instance and instance.avail == "up" and instance.state == "idle")


def list_surplus(service: Object, cluster: Cluster, reports: Reports) -> tuple[str, ...]:
    """Return the nodes that have to stop a service which runs twice. The latest start stays, because its data has been replicated since.

    An instance that a person has frozen is left alone.
    """
    runners = [node for node in list_runners(service) if node in cluster.alive()]
    if not is_failover(service) or service.is_ordered or len(runners) < 2:
        return ()
    winner = max(runners, key=lambda node: reports.get(node, Report()).starts.get(service.path, 0.0))
    return tuple(node for node in runners if node != winner and find_persons_freeze(cluster, reports, node, service.path) is None)


def find_wrong_label(service: Object) -> tuple[str, ...]:
    """Return a warning if the label is neither true nor false."""
    is_unreadable = is_on(service, service.env, STOP_WITHOUT_AGENT, True) != is_on(service, service.env, STOP_WITHOUT_AGENT, False)
    if STOP_WITHOUT_AGENT in service.env and is_unreadable:
        return (f"{STOP_WITHOUT_AGENT}={shown(service.env[STOP_WITHOUT_AGENT])} is ignored; write true or false",)
    return ()
