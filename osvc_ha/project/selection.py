"""Which services a command means by the names of Compose, and the order in which they start. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from typing import NamedTuple

from osvc_ha.cluster.bindings import bindings_of
from osvc_ha.cluster.projects import is_project, read_namespace, select_services
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.planner.errors import ConfigError, UnsafePlan

from .containers import find_store_system, list_containers
from .translate.project import make_allowed_name

# In a container's trigger: a service, and a store, of its `depends_on`.
AWAITED = re.compile(r"--after=([^:\s]+):")
AWAITED_STORE = re.compile(r"--store=(\S+)")


class Named(NamedTuple):
    """Describes what a name means. container: its name in the engine; "" for all that the service has."""

    service: str
    container: str = ""


def list_named(project: str, cluster: Cluster) -> dict[str, Named]:
    """Return the containers and the stores of a project, by their names."""
    known = {}
    for service in map(cluster.object, select_services(project, cluster)):
        names = (container.name for container in list_containers(service))
        # The agents put two dots into the name of a container that Compose has not named.
        own = [name for name in names if name.startswith(f"{project}.") and not name.startswith(f"{project}..")]
        known.update({name.removeprefix(f"{project}."): Named(service.path, name) for name in own})
        if not own and runs_server(service):
            known[service.name] = Named(service.path)
    return known


def runs_server(service: Object) -> bool:
    """Has a service containers, or is it a store? A project's network and its schedule are neither."""
    return bool(list_containers(service) or find_store_system(service))


def select_named(word: str, names: Sequence[str], cluster: Cluster) -> list[Named]:
    """Return what PROJECT [CONTAINER]... or SERVICE means. ConfigError for an unknown name."""
    paths = select_services(word, cluster)
    if not is_project(word, cluster):
        if names:
            raise ConfigError(f"{names[0]}: a container follows only a project, and {word} is a service; leave it out")
        return [Named(paths[0])]
    known = list_named(word, cluster)
    if not names:
        return [Named(path) for path in list_services(list(known.values()))]
    return [_find_named(word, name, known) for name in dict.fromkeys(names)]


def _find_named(project: str, name: str, known: dict[str, Named]) -> Named:
    # A store is known by its service, and the agents allow fewer names than Compose.
    found = known.get(name) or known.get(make_allowed_name(name))
    if found is None:
        raise ConfigError(f"{name or 'CONTAINER'}: {project} has no such container; name one of {', '.join(sorted(known))}")
    return found


def list_services(named: Sequence[Named]) -> list[str]:
    """Return each service once."""
    return sorted({one.service for one in named})


def spell_names(service: Object) -> str:
    """Return a service with the names of its containers, where those say more."""
    names = [_strip_project(container.name) for container in list_containers(service)]
    return f"{service.path} ({', '.join(names)})" if len(names) > 1 else service.path


def _strip_project(container: str) -> str:
    return container.partition(".")[2] or container


def list_unnamed(named: Sequence[Named], cluster: Cluster) -> list[str]:
    """Return the containers that are not named, and share a service with one that is. By their names in the engine."""
    partly = (path for path in list_services(named) if Named(path) not in named)
    containers = (Named(path, one.name) for path in partly for one in list_containers(cluster.object(path)))
    return [one.container for one in containers if one not in named]


def refuse_part(named: Sequence[Named], cluster: Cluster) -> None:
    """Raise UnsafePlan if the stop of these containers would stop others too. The agents keep a service running as a whole."""
    others = ", ".join(map(_strip_project, list_unnamed(named, cluster)))
    if others:
        raise UnsafePlan(f"{others} would stop too, because the containers of one service stop together; add that to the names")


def list_awaited(service: Object) -> set[str]:
    """Return the services for which a service's start waits, and the stores to which it is bound."""
    triggers = " ".join(keys.get("blocking_pre_start", "") for keys in service.config.values())
    stores = (f"{read_namespace(service.path)}/svc/{name}" for name in AWAITED_STORE.findall(triggers))
    bindings, _ = bindings_of(service)
    return {*AWAITED.findall(triggers), *stores, *(binding.store for binding in bindings)}


def add_awaited(paths: Collection[str], cluster: Cluster) -> list[str]:
    """Return these services with all that they wait for, as `docker compose start` does."""
    found = set[str]()
    waiting = set(paths)
    while waiting:
        path = waiting.pop()
        found.add(path)
        waiting |= (list_awaited(cluster.object(path)) & cluster.objects.keys()) - found
    return sorted(found)


def sort_into_waves(paths: Collection[str], cluster: Cluster) -> list[list[str]]:
    """Return groups of services that can start at once, each after those that it waits for. Any container may use any store."""
    stores = sorted(path for path in paths if find_store_system(cluster.object(path)))
    waves = [stores] if stores else []
    waiting = {path: list_awaited(cluster.object(path)) for path in sorted(paths) if path not in stores}
    while waiting:
        free = [path for path, awaited in waiting.items() if awaited.isdisjoint(waiting)]
        # Services that wait for each other start together.
        wave = free or list(waiting)
        waves.append(wave)
        waiting = {path: awaited for path, awaited in waiting.items() if path not in wave}
    return waves
