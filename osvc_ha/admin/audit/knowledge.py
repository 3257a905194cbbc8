"""What an audit knows beyond the Cluster, and that as a part of a snapshot. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from osvc_ha.cluster.reading import names_at, some, strings
from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.errors import ObserveError

from .memory import Memory
from .profiles import Names, Profile, read_profile

FIELD = "audit"
WHERE = f"snapshot: {FIELD}"


class Knowledge(NamedTuple):
    """Holds the input of an audit.

    takeover: seconds from a node's last heartbeat until another node starts its services. relay: a heartbeat goes through another machine.
    leaders: service -> node. objects: the sec and cfg objects; None when they are unknown. warnings: service -> what its Traefik reports.
    lacks: examined node -> the ``Profile.needs`` that it does not have. whole: the profiles come from whole configs.
    behind: service -> the nodes without a current copy of its folder. down: the services that have an instance, and serve nobody.
    refusing: service -> the nodes that refuse its clients now. lacking_keys: the ``Profile.keys`` that an existing object lacks.
    memory: of the examined nodes. It changes by the minute, so no snapshot has it. resolved: a site's name -> its addresses in DNS.
    """

    profiles: Mapping[str, Profile]
    takeover: int = 20
    relay: bool = False
    arbitrators: int = 0
    leaders: Mapping[str, str] = {}
    objects: Names | None = None
    warnings: Mapping[str, Names] = {}
    lacks: Mapping[str, Names] = {}
    whole: bool = True
    behind: Mapping[str, Names] = {}
    down: Names = ()
    refusing: Mapping[str, Names] = {}
    lacking_keys: Names = ()
    memory: Memory = {}
    resolved: Mapping[str, Names] = {}

    def document(self) -> dict[str, Any]:
        """Return the field of a snapshot."""
        traits = {path: {name: found for name, found in profile._asdict().items() if found} for path, profile in self.profiles.items()}
        return {**{name: value for name, value in self._asdict().items() if name != "memory"}, "profiles": traits}


def from_configs(cluster: Cluster) -> Knowledge:
    """Return what the services' configs tell. Only hosts of the cluster are kept, because any other word may be a part of a secret."""
    profiles = {path: read_profile(service) for path, service in cluster.objects.items()}
    ours = {*map_hosts_to_nodes(cluster), *(service.name for service in cluster.objects.values())}
    ours.update(name for profile in profiles.values() for name in profile.names)
    for path, profile in profiles.items():
        if profile.calls:
            profiles[path] = profile._replace(calls=tuple(host for host in profile.calls if host in ours or find_node_in(host, cluster)))
    return Knowledge(profiles)


def map_hosts_to_nodes(cluster: Cluster) -> dict[str, str]:
    """Map each name and address of a node to the node."""
    hosts = (
        (host, name)
        for name, node in cluster.nodes.items()
        for host in (name, node.address, node.public_address, cluster.resolved.get(name))
    )
    return {host: name for host, name in hosts if host}


def find_node_in(host: str, cluster: Cluster) -> str | None:
    """Return the node in ``n1.example.com`` or ``shop.n1.example.com``; None without one."""
    return next((label for label in host.split(".")[:2] if label in cluster.nodes), None)


def from_snapshot(document: Mapping[str, Any], cluster: Cluster) -> Knowledge:
    """Read the audit's field of a snapshot. ObserveError for a value of a wrong type.

    A snapshot without it has only a part of each config.
    """
    known = some(document, "snapshot: ", FIELD)
    if not known:
        return from_configs(cluster)._replace(whole=False)

    def read_lists(entries: Mapping[str, Any], where: str) -> dict[str, Names]:
        return {key: names_at(entries, f"{WHERE}.{where}", key) for key in entries}

    def read_traits(path: str) -> Profile:
        traits = some(some(known, WHERE, "profiles"), f"{WHERE}.profiles", path)
        return Profile(**read_lists({name: found for name, found in traits.items() if name in Profile._fields}, f"profiles.{path}"))

    def read_number(name: str) -> int:
        value = known.get(name)
        if not isinstance(value, (int, float)) or not 0 <= value < 1e9:
            raise ObserveError(f"{WHERE}.{name} should be a number from 0")
        return int(value)

    return Knowledge(
        profiles={path: read_traits(path) for path in cluster.objects},
        takeover=read_number("takeover"),
        relay=known.get("relay") is True,
        arbitrators=read_number("arbitrators"),
        leaders=strings(some(known, WHERE, "leaders")),
        objects=None if known.get("objects") is None else names_at(known, WHERE, "objects"),
        warnings=read_lists(some(known, WHERE, "warnings"), "warnings"),
        lacks=read_lists(some(known, WHERE, "lacks"), "lacks"),
        behind=read_lists(some(known, WHERE, "behind"), "behind"),
        resolved=read_lists(some(known, WHERE, "resolved"), "resolved"),
        down=names_at(known, WHERE, "down") if known.get("down") else (),
        refusing=read_lists(some(known, WHERE, "refusing"), "refusing"),
        lacking_keys=names_at(known, WHERE, "lacking_keys") if known.get("lacking_keys") else (),
        whole=known.get("whole") is True,
    )
