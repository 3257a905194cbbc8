"""The Redis groups behind the listeners, with the logins of the service's own redis resource: for ``osvc-ha status``."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path

from osvc_ha.agents.siblings import list_resources, read_keywords
from osvc_ha.cluster.listeners import RedisGroup
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.registry import load_system
from osvc_ha.planner.values import joined
from osvc_ha.plugins.sentinel.groups import Group, group_of
from osvc_ha.plugins.sentinel.listeners import find_redis_groups, make_group_id
from osvc_ha.systems.redis.client.peers import sentinel_peer, server_peer
from osvc_ha.systems.redis.config import Config

# (service, resource) -> its section, evaluated for this node.
Evaluated = Callable[[str, str], Mapping[str, str]]


def list_groups(cluster: Cluster, evaluated: Evaluated, credentials: Path, host: Host) -> list[Group]:
    """Return each group behind a listener. Without a redis resource for it on this node, the listener's labels have the logins.

    ObserveError when a file of ``credentials`` that a label names cannot be read.
    """
    own = read_own_keywords(cluster, evaluated)
    return [
        _make_own_group(found, own[found.id], host) if found.id in own else group_of(found, credentials, host)
        for found in find_redis_groups(cluster)
    ]


def read_own_keywords(cluster: Cluster, evaluated: Evaluated) -> dict[str, Config]:
    """Map HAProxy's id of a group to the keywords of its redis resource, for the services with this node in their scope.

    A resource with a mistake, or one that cannot be evaluated, is left out.
    """
    found: dict[str, Config] = {}
    system = load_system("redis")
    for path, service in cluster.objects_here().items():
        for rid in (rid for rid, name in list_resources(service.config).items() if name == system.name):
            try:
                given, _ = read_keywords(system, evaluated(path, rid))
                config: Config = system.parse({"path": path, **given})
            except HaError:
                continue
            found[make_group_id(path, config.group)] = config
    return found


def _make_own_group(found: RedisGroup, config: Config, host: Host) -> Group:
    servers = tuple((node, server_peer(config, joined(where, port), host)) for node, where, port in found.servers)
    sentinels = tuple((node, sentinel_peer(config, joined(where, found.sentinel_port), host)) for node, where, _ in found.servers)
    return Group(found.id, found.master, servers, sentinels, found.backends)
