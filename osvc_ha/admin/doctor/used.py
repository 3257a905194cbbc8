"""The keywords of osvc_ha's resources on this node, as the agent evaluates them.

A system without a resource here is only used by commands, with the keywords of settings.yaml.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field

from osvc_ha.admin.doctor.parsing import SECRET_KEYS
from osvc_ha.agents.siblings import list_resources, read_keywords
from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.registry import SYSTEMS, load_system

Keywords = Mapping[str, str]
Settings = Mapping[str, Keywords]


@dataclass(frozen=True)
class Used:
    """The keywords in use. settings: by system, as in settings.yaml. resources: system -> the keywords of each of its resources here.

    Disabled resources are left out. untold: system -> why the keywords of one of its resources are unknown. services: like ``resources``,
    by service.
    """

    settings: Settings
    resources: Mapping[str, tuple[Keywords, ...]] = field(default_factory=dict)
    untold: Mapping[str, str] = field(default_factory=dict)
    services: Mapping[str, Mapping[str, tuple[Keywords, ...]]] = field(default_factory=dict)

    def by_command(self, system: str) -> Keywords:
        """Return the keywords that a command would use for this system."""
        return _add_defaults(system, self.settings.get(system, {}))

    def all_of(self, system: str) -> tuple[Keywords, ...]:
        """Return the keywords of each resource of this system, or those of a command if there is none."""
        return self.resources.get(system) or (self.by_command(system),)

    def secret_files(self) -> tuple[str, ...]:
        """Return the password and key files in all of these keywords."""
        every = (*self.settings.values(), *(keywords for found in self.resources.values() for keywords in found))
        return tuple(value for keywords in every for key, value in keywords.items() if value and key.endswith(SECRET_KEYS))


def read_used_keywords(
    cluster: Cluster, evaluated: Callable[[str, str], Keywords], settings: Settings, systems: Collection[str] = SYSTEMS
) -> Used:
    """Read the keywords. evaluated: (service, resource) -> its section, evaluated for this node; may raise an HaError.

    systems: the systems to read.
    """
    services: dict[str, dict[str, list[Keywords]]] = {}
    untold: dict[str, str] = {}
    # Only services with this node in their scope have a config here.
    for path, service in sorted(cluster.objects_here().items()):
        for rid, system in list_resources(service.config).items():
            if system not in systems:
                continue
            try:
                section = evaluated(path, rid)
            except HaError as error:
                untold[system] = f"{rid} of {path}: {error}"
                continue
            if section.get("disable", "false") == "false":
                given = _add_defaults(system, read_keywords(load_system(system), section)[0])
                services.setdefault(system, {}).setdefault(path, []).append(given)
    by_service = {system: {path: tuple(several) for path, several in found.items()} for system, found in services.items()}
    resources = {system: tuple(keywords for several in found.values() for keywords in several) for system, found in by_service.items()}
    return Used(settings, resources, untold, by_service)


def _add_defaults(system: str, given: Keywords) -> Keywords:
    return {**{keyword.name: keyword.default for keyword in load_system(system).keywords}, **given}
