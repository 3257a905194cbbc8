"""Which services belong to an imported project. A project is called after its namespace. Pure."""

from __future__ import annotations

from osvc_ha.cluster.bindings import bindings_of
from osvc_ha.cluster.imported import DATA, PROJECT
from osvc_ha.cluster.types import Cluster, full_path
from osvc_ha.planner.errors import ConfigError

# The service that runs a project's scheduled backups.
SCHEDULER = "osvc-ha-backup"


def read_namespace(path: str) -> str:
    """Return the first part of a full path."""
    return path.partition("/")[0]


def locate_scheduler(project: str) -> str:
    """Return the path of the service that runs a project's backups."""
    return f"{project}/svc/{SCHEDULER}"


def list_projects(cluster: Cluster) -> list[str]:
    """Return the names of all projects."""
    return sorted({read_namespace(path) for path, service in cluster.objects.items() if service.env.keys() & {PROJECT, DATA}})


def list_imported(project: str, cluster: Cluster) -> list[str]:
    """Return the services that an import has written: all but the stores."""
    return sorted(path for path, service in cluster.objects.items() if read_namespace(path) == project and PROJECT in service.env)


def list_stores(project: str, cluster: Cluster) -> list[str]:
    """Return the stores that an import has made."""
    bound = {binding.store for path in list_imported(project, cluster) for binding in bindings_of(cluster.objects[path])[0]}
    own = ((path, service) for path, service in cluster.objects.items() if read_namespace(path) == project)
    return sorted(path for path, service in own if path in bound or DATA in service.env)


def list_members(project: str, cluster: Cluster) -> list[str]:
    """Return all services of a project."""
    return [*list_imported(project, cluster), *list_stores(project, cluster), *cluster.objects.keys() & {locate_scheduler(project)}]


def is_project(name: str, cluster: Cluster) -> bool:
    """Does a word of the command line name a project? A service of the root namespace keeps its short name."""
    return full_path(name) not in cluster.objects and name in list_projects(cluster)


def select_services(name: str, cluster: Cluster) -> list[str]:
    """Return the services of a project, or the one that is named. ConfigError for any other name."""
    if is_project(name, cluster):
        return list_members(name, cluster)
    if full_path(name) not in cluster.objects and (projects := list_projects(cluster)):
        raise ConfigError(f"{name}: no such project or service; the projects are {', '.join(projects)}, and {cluster.services_in_words()}")
    return [cluster.object(name).path]
