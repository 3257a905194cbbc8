"""The systems that a follower handles as a resource: those of its service's other resources, with their keywords."""

from __future__ import annotations

import logging
import shlex
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from osvc_ha.agents.last_keywords import Memory
from osvc_ha.agents.v3 import keywords_from
from osvc_ha.cluster.types import Cluster, Sections
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.registry import SYSTEMS, load_system
from osvc_ha.planner.types import Followed, System

LOG = logging.getLogger("osvc_ha.agents.siblings")
# (service, resource) -> the keywords of the section, evaluated for this node.
Evaluated = Callable[[str, str], Mapping[str, str]]


def list_resources(config: Sections) -> dict[str, str]:
    """Map each resource to system, for the osvc_ha resources of a service: recognised by driver on 2.1, by command on 3."""
    found = {}
    for rid, section in config.items():
        for name in SYSTEMS:
            if section.get("type") == f"ha{name}" or f" resource {name} " in section.get("start", ""):
                found[rid] = name
    return found


def read_keywords(system: System[Any, Any, Any], section: Mapping[str, str]) -> tuple[dict[str, str], tuple[str, ...]]:
    """Return the keywords with a value in an evaluated section, and a warning for each unknown variable of osvc_ha."""
    if "environment" in section:
        given, unknown = keywords_from(_split_variables(section["environment"]), system)
    else:
        names = {keyword.name for keyword in system.keywords}
        given = {key: value for key, value in section.items() if key in names}
        unknown = ()
    return {key: value for key, value in given.items() if value != ""}, unknown


class Siblings:
    """The systems of some resources of one service. The keywords are read again when the service's config changes."""

    def __init__(self, service: str, rids: Sequence[str], evaluated: Evaluated, host: Host | None = None) -> None:
        self._host = host or Host()
        self._service = service
        self._rids = tuple(rids)
        self._evaluated = evaluated
        self._config: Sections | None = None
        self._followed: tuple[Followed, ...] = ()

    def __call__(self, cluster: Cluster) -> tuple[Followed, ...]:
        """Return the systems with their configs. HaError when a keyword is wrong or cannot be read; the previous ones then stay in use."""
        if self._rids:
            config = cluster.object(self._service).config
            if config != self._config:
                self._followed = tuple(self._follow(rid, config) for rid in self._rids)
                self._config = config
        return self._followed

    def _follow(self, rid: str, config: Sections) -> Followed:
        name = list_resources(config).get(rid)
        if name is None:
            raise ConfigError(
                f"service {self._service}: like={rid}: {'no such resource' if rid not in config else 'not a resource of osvc_ha'}"
            )
        system = load_system(name)
        given, unknown = read_keywords(system, self._evaluated(self._service, rid))
        for sentence in unknown:
            LOG.warning("%s: %s", rid, sentence)
        if any(keyword.name == "path" for keyword in system.keywords):
            given.setdefault("path", self._service)
        given_or_last, mistake = Memory(system, self._service, rid, self._host).in_force(given)
        if mistake:
            LOG.warning("%s: %s", rid, mistake)
        return Followed(system, system.parse(given_or_last))


def _split_variables(text: str) -> dict[str, str]:
    return {name: value for name, equals, value in (word.partition("=") for word in shlex.split(text)) if equals}


def find_resources(system: str, cluster: Cluster, service: str = "") -> tuple[tuple[str, str], ...]:
    """Return (service, resource) for each resource of the system on this node, or only in one service."""
    here = ((path, owner) for path, owner in sorted(cluster.objects_here().items()) if path == service or not service)
    return tuple((path, rid) for path, service in here for rid, name in list_resources(service.config).items() if name == system)
