"""The containers of services, on whichever nodes they run."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from osvc_ha.agents.engines import open_engine, open_engine_for_command
from osvc_ha.agents.orders import Orders
from osvc_ha.agents.siblings import list_resources
from osvc_ha.cluster.containers import RESOURCE_PREFIX, is_on, name_container
from osvc_ha.cluster.images import ID, strip_algorithm, strip_pin
from osvc_ha.cluster.types import Cluster, Object, filled, short_name
from osvc_ha.host import Host
from osvc_ha.machine.engine.values import DOCKER, ContainerDetails
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import OtherRelease, Unreached, answerable
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.registry import find_systems

ASK_SECONDS = 15.0
RUNNING = ("running", "healthy", "unhealthy", "starting")
UNKNOWN = "unknown"
# As `docker ps` shows it.
SHORT_ID = 12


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


class Listed(NamedTuple):
    """Describes a container as its engine has it."""

    image: str
    health: str


# A container's name -> its description. None: the engine does not answer.
Listing = dict[str, Listed] | None


def list_containers(service: Object) -> list[Container]:
    """Return the containers that the agent starts, in their order."""
    own = (rid for rid, keys in service.config.items() if rid.startswith(RESOURCE_PREFIX) and not is_on(service, keys, "disable"))
    return [Container(rid, filled(service.config[rid].get("type", DOCKER), service), name_container(service, rid)) for rid in sorted(own)]


def find_store_system(service: Object) -> str:
    """Return the system of a data service; "" for any other service."""
    return next((name for name in list_resources(service.config).values() if name in find_systems("backup")), "")


def list_nodes(service: Object, cluster: Cluster) -> list[str]:
    """Return the living nodes that run a service."""
    return [node for node in service.placed() if cluster.node(node).alive]


def find_container_on(node: str, engine: str, name: str, orders: Orders) -> ContainerDetails | None:
    """Return a container of a node; None if there is none, or the node or its engine does not answer."""
    try:
        return orders.reach(node).ask(_find_container, engine, name)
    except OtherRelease:
        raise
    except Unreached:
        return None


@answerable
def _find_container(host: Host, engine: str, name: str) -> ContainerDetails | None:
    return open_engine(engine, host).find_container(name)


def list_rows(paths: Sequence[str], orders: Orders, only_to_show: bool = False) -> list[Row]:
    """Ask the engines of the nodes that run these services. only_to_show: a node of another release is no error, but UNKNOWN."""
    cluster = orders.read()
    services = [cluster.object(path) for path in paths]
    asked = {(node, engine) for service in services for node in list_nodes(service, cluster) for engine in _list_engines(service)}
    listed = of_each(lambda pair: _ask_engine(*pair, orders, only_to_show), sorted(asked))
    return [row for service in services for row in _list_own_rows(service, cluster, listed)]


def _list_engines(service: Object) -> set[str]:
    own = {service.env.get("engine", DOCKER)} if service.env.get("image") and find_store_system(service) else set()
    return own | {container.engine for container in list_containers(service)}


def _ask_engine(node: str, engine: str, orders: Orders, only_to_show: bool) -> Listing:
    try:
        return orders.reach(node, ASK_SECONDS).ask(_list_own_containers, engine)
    except HaError as error:
        if isinstance(error, OtherRelease) and not only_to_show:
            raise
        return None


@answerable
def _list_own_containers(host: Host, engine: str) -> dict[str, Listed]:
    containers = open_engine_for_command(engine, host, ASK_SECONDS).list_containers()
    return {container.name: summarise_container(container) for container in containers}


def summarise_container(container: ContainerDetails) -> Listed:
    """Return the image and the health of a container, as a row shows them."""
    image = strip_algorithm(container.image)[:SHORT_ID] if ID.match(container.image) else strip_pin(container.image)
    if container.status in ("exited", "restarting"):
        return Listed(image, f"{container.status} with {container.exit_code}")
    return Listed(image, (container.health or "running") if container.is_running else container.status)


def _list_own_rows(service: Object, cluster: Cluster, listed: dict[tuple[str, str], Listing]) -> Iterator[Row]:
    nodes = list_nodes(service, cluster)
    for container in list_containers(service):
        wanted = strip_pin(filled(service.config[container.rid].get("image", ""), service))
        for node in nodes or [""]:
            known = listed.get((node, container.engine), {})
            found = Listed(wanted, UNKNOWN) if known is None else known.get(container.name, Listed(wanted, "not running"))
            yield Row(service.path, container.name, node, *found)
    for (node, engine), known in listed.items():
        if known and node in nodes and engine in _list_engines(service):
            # The members of a store with its own image are no resources of the agent.
            members = (name for name in sorted(known) if name.startswith(f"osvc_ha.{short_name(service.path)}."))
            yield from (Row(service.path, name, node, *known[name]) for name in members)
