"""Chooses the host name of each container whose Compose file names none. Pure.

These names come from the running project. So they are in no file for git, and are no part of a service's digest.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from osvc_ha.cluster.host_names import ID_LENGTH, KEYWORD, read_host_names
from osvc_ha.cluster.types import Object

from .project import digest, make_allowed_name
from .services import Import


def choose_host_names(result: Import, earlier: Iterable[Object], old: Mapping[str, str]) -> dict[str, dict[str, str]]:
    """Return the host names for ``add_host_names``. earlier: the deployed services. old: those under Compose, by service."""
    deployed: set[str | None] = set()
    found = {}
    for service in earlier:
        deployed.update(keys.get("name") for keys in service.config.values())
        found.update(read_host_names(service.config))
    for group in result.groups:
        for container in group.containers:
            name = f"{result.choices.namespace}.{container.name}"
            # A container that has run in the cluster has left the data under Compose's name behind, and that data is stale.
            original = None if name in deployed else old.get(container.name)
            host_name = original or digest(name, ID_LENGTH)
            keywords = {KEYWORD: host_name}
            if group.everywhere:
                # Monitors tell the nodes apart by it.
                keywords = {KEYWORD: f"{make_allowed_name(container.name)}-{{nodename}}", f"{KEYWORD}@{result.choices.home}": host_name}
            if name not in found or group.everywhere != (len(found[name]) > 1):
                found[name] = keywords
    return found
