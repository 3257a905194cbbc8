"""The containers of services, on whichever nodes they run."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Dict, List, NamedTuple, Tuple

from osvc_ha.agents.orders import Orders
from osvc_ha.agents.siblings import list_resources
from osvc_ha.cluster.containers import RESOURCE_PREFIX, is_on, name_container
from osvc_ha.cluster.types import Cluster, Object, filled, short_name
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.registry import find_systems

DOCKER = "docker"
ASK_SECONDS = 15.0
HEALTH = re.compile(r"\((?:health: )?(healthy|unhealthy|starting)\)")
RUNNING = ("running", "healthy", "unhealthy", "starting")


class Container(NamedTuple):
    """Describes a container resource. name: in the engine."""

    rid: str
    engine: str
    name: str


class Row(NamedTuple):
    """Describes a container on a node. health: one of RUNNING, or what it is instead."""

    service: str
    container: str
    node: str
    image: str
    health: str


def list_containers(service: Object) -> List[Container]:
    """Return the containers that the agent starts, in their order."""
    own = (rid for rid, keys in service.config.items() if rid.startswith(RESOURCE_PREFIX) and not is_on(service, keys, "disable"))
    return [Container(rid, filled(service.config[rid].get("type", DOCKER), service), name_container(service, rid)) for rid in sorted(own)]


def find_store_system(service: Object) -> str:
    """Return the system of a data service; "" for any other service."""
    return next((name for name in list_resources(service.config).values() if name in find_systems("backup")), "")


def list_nodes(service: Object, cluster: Cluster) -> List[str]:
    """Return the living nodes that run a service."""
    return [node for node in service.placed() if cluster.node(node).alive]


def list_rows(paths: Sequence[str], orders: Orders) -> List[Row]:
    """Ask the engines of the nodes that run these services."""
    cluster = orders.read()
    services = [cluster.object(path) for path in paths]
    asked = {(node, engine) for service in services for node in list_nodes(service, cluster) for engine in _list_engines(service)}
    listed = of_each(lambda pair: _ask_engine(*pair, orders), sorted(asked))
    return [row for service in services for row in _list_own_rows(service, cluster, listed)]


def _list_engines(service: Object) -> set[str]:
    own = {service.env.get("engine", DOCKER)} if service.env.get("image") and find_store_system(service) else set()
    return own | {container.engine for container in list_containers(service)}


def _ask_engine(node: str, engine: str, orders: Orders) -> Dict[str, Tuple[str, str]]:
    """The name "" stands for every container of an engine that does not answer."""
    try:
        text = orders.run([engine, "ps", "--all", "--format={{.Names}} {{.Image}} {{.Status}}"], node, ASK_SECONDS)
    except HaError:
        return {"": ("", "unknown")}
    rows = (words for line in text.splitlines() if len(words := line.split(" ", 2)) == 3)
    return {name: (image, _read_health(status)) for name, image, status in rows}


def _read_health(status: str) -> str:
    if not status.startswith("Up"):
        return status.partition(")")[0].replace("(", "with ").lower()
    return found[1] if (found := HEALTH.search(status)) else "running"


def _list_own_rows(service: Object, cluster: Cluster, listed: Dict[Tuple[str, str], Dict[str, Tuple[str, str]]]) -> Iterator[Row]:
    nodes = list_nodes(service, cluster)
    for container in list_containers(service):
        wanted = filled(service.config[container.rid].get("image", ""), service)
        for node in nodes or [""]:
            known = listed.get((node, container.engine), {})
            image, health = known.get(container.name) or known.get("") or ("", "not running")
            yield Row(service.path, container.name, node, image or wanted, health)
    for (node, engine), known in listed.items():
        if node in nodes and engine in _list_engines(service):
            # The members of a store with its own image are no resources of the agent.
            members = (name for name in sorted(known) if name.startswith(f"osvc_ha.{short_name(service.path)}."))
            yield from (Row(service.path, name, node, *known[name]) for name in members)
