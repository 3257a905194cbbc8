"""Which applications a node stops while its daemon is silent, because another node would start them. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, Tuple

from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.containers import is_on, lasting_containers
from osvc_ha.cluster.our_resources import is_of
from osvc_ha.cluster.types import Cluster, Object

STOP_WITHOUT_AGENT = "osvc.stop_without_agent"


class Duty(NamedTuple):
    """Holds what a node has to do while its daemon is silent. paths: the services to stop. frozen: those that a person has frozen here."""

    local: str = ""
    agent: str = ""
    paths: Sequence[str] = ()
    frozen: Sequence[str] = ()


def could_run_twice(service: Object) -> bool:
    """Would another node start this application's containers while they run? DRBD refuses that start by itself."""
    sections = service.config.values()
    if not any(is_of("application", keys) for keys in sections) or not lasting_containers(service):
        return False
    has_drbd = any(is_of("drbd", keys) or " resource drbd " in keys.get("blocking_pre_start", "") for keys in sections)
    return service.topology != "flex" and service.orchestrate == "ha" and len(service.scope) > 1 and not has_drbd


def is_fenced(service: Object, cluster: Cluster) -> bool:
    """Does this node stop the application while its daemon is silent? Not if no other node may start it."""
    if not is_on(service, service.env, STOP_WITHOUT_AGENT) or not could_run_twice(service):
        return False
    others = (instance for instance in cluster.other_instances(service.path) if instance.node in cluster.nodes)
    return any(not instance.frozen and not cluster.node(instance.node).frozen for instance in others)


def find_duty(cluster: Cluster, earlier: Duty) -> Duty:
    """Return the duty of the node that has read this cluster. Agent 3 forgets its own instances as it ends, so those keep their duty."""
    known = {path: service for path, service in cluster.objects.items() if cluster.local in service.instances and service.config}
    kept = [path for path in earlier.paths if path not in known]
    paths = [path for path, service in known.items() if is_fenced(service, cluster)]
    frozen = [path for path in paths if known[path].instances[cluster.local].frozen] + [path for path in kept if path in earlier.frozen]
    return Duty(cluster.local, cluster.agent, sorted(paths + kept), sorted(frozen))


def find_wrong_label(service: Object) -> Tuple[str, ...]:
    """Return a warning if the label is neither true nor false."""
    is_unreadable = is_on(service, service.env, STOP_WITHOUT_AGENT, True) != is_on(service, service.env, STOP_WITHOUT_AGENT, False)
    if STOP_WITHOUT_AGENT in service.env and is_unreadable:
        return (f"{STOP_WITHOUT_AGENT}={shown(service.env[STOP_WITHOUT_AGENT])} is ignored; write true or false",)
    return ()


def lacks_fencing(service: Object) -> bool:
    """Could the application run twice, without a word of its owner about that?"""
    return STOP_WITHOUT_AGENT not in service.env and could_run_twice(service)
