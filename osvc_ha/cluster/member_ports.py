"""The ports at which the members of a system talk to each other. They are closed without any label. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from types import MappingProxyType

from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.our_resources import REDIS_PORT, is_of, values_of
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.planner import values
from osvc_ha.planner.errors import ConfigError

# System -> keyword -> its default; 0 is no port. The core imports no system, so a test compares these with the systems' own.
KEYWORDS: Mapping[str, Mapping[str, int]] = MappingProxyType(
    {
        "drbd": {"port": 7789},
        "etcd": {"port": 2379, "peer_port": 2380},
        "haproxy": {"relay_port": 0},
        "mongo": {"port": 27017},
        "patroni": {"port": 5432, "rest_port": 8008},
        "pgbouncer": {"port": 6432},
        "postgres": {"port": 5432},
        "redis": {"port": REDIS_PORT, "sentinel_port": 26379},
    }
)
# The exceptions: their port is for clients, so it is closed only like the listeners of its service.
FOR_CLIENTS = ("pgbouncer",)


def list_systems(service: Object) -> list[str]:
    """Return the systems of a service's resources that have such ports."""
    return [system for system in KEYWORDS if any(is_of(system, keys) for keys in service.config.values())]


def list_resources(service: Object, system: str, node: str, more: Iterable[str] = ()) -> list[dict[str, str]]:
    """Return the keywords with ports of each resource of that system, and ``more``. One that is not set is empty."""
    names = [*KEYWORDS[system], *more]
    columns = [values_of(service, system, name, node) for name in names]
    return [dict(zip(names, row)) for row in zip(*columns)]


def read_ports(path: str, system: str, keywords: Mapping[str, str]) -> set[int]:
    """Return the ports of one resource. ConfigError for a value that is no plain number."""
    ports = set()
    for keyword, default in KEYWORDS[system].items():
        value = keywords.get(keyword) or str(default)
        if not values.is_whole(value) or int(value) > 65535:
            raise ConfigError(f"{path}: the firewall cannot follow {keyword}={shown(value)}; write a port as a number, or as {{env.NAME}}")
        ports.add(int(value))
    return ports - {0}


def list_all_ports(cluster: Cluster) -> set[int]:
    """Return the members' ports of all services on this node. The firewall reports one that cannot be read."""
    ports: set[int] = set()
    for path, service in cluster.objects_here().items():
        for system in list_systems(service):
            for keywords in list_resources(service, system, cluster.local):
                with suppress(ConfigError):
                    ports |= read_ports(path, system, keywords)
    return ports
