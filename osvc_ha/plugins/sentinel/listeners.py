"""The Redis groups behind the listeners, with the names that HAProxy has for them. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from osvc_ha.cluster.addresses import address_of
from osvc_ha.cluster.labels import Listener, discover_here
from osvc_ha.cluster.listeners import RedisGroup
from osvc_ha.cluster.types import Cluster, full_path
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.values import address, is_address


def find_addresses(cluster: Cluster) -> tuple[Mapping[str, str], Mapping[str, str]]:
    """Map node -> address, and for nodes without one: node -> what to do about it."""
    known: dict[str, str] = {}
    unknown: dict[str, str] = {}
    for name, node in cluster.nodes.items():
        try:
            found = address_of(node, cluster.resolved)
            # In the spelling of HAProxy's and Sentinel's own answers.
            known[name] = address(found) if is_address(found) else found
        except ConfigError as error:
            unknown[name] = str(error)
    return known, unknown


def find_redis_groups(cluster: Cluster) -> tuple[RedisGroup, ...]:
    """Return the Redis groups behind the listeners, for the fast path."""
    return collect_groups(discover_here(cluster).listeners, find_addresses(cluster)[0])


def collect_groups(listeners: Iterable[Listener], addresses: Mapping[str, str]) -> tuple[RedisGroup, ...]:
    """Return the Redis groups behind these listeners. addresses: of the nodes."""
    found: dict[str, RedisGroup] = {}
    for listener in listeners:
        if not listener.check.has_sentinels:
            continue
        group = name_group(listener)
        backend = name_backend(listener)
        servers = tuple((node, addresses[node], listener.target_port) for node in listener.scope if node in addresses)
        before = found.get(group) or RedisGroup(
            group, listener.group, servers, listener.sentinel_port, listener.auth, (), listener.check_tls, listener.check_cert
        )
        found[group] = before._replace(backends=(*before.backends, backend))
    return tuple(found.values())


def name_group(listener: Listener) -> str:
    """Return HAProxy's name for the Sentinel group of a listener; "" if it has none."""
    return make_group_id(listener.path, listener.group) if listener.check.has_sentinels else ""


def name_backend(listener: Listener) -> str:
    """Return HAProxy's name for the backend of a listener."""
    group = name_group(listener)
    backend = f"l4:{name_section(listener.key)}"
    return f"{backend}:rw:{group}" if group else backend


def make_group_id(path: str, group: str) -> str:
    """Return HAProxy's name for a Sentinel group, with the service, because two services may have groups of one name."""
    return f"{name_section(full_path(path))}:{group}"


def name_section(key: str) -> str:
    """Return a listener's key in the characters that HAProxy allows in section names (letters, digits, - _ . :).

    The slash becomes a colon, not a dot: names may have dots, and prod/svc/a.b with group c must differ from prod/svc/a with group b.c.
    """
    return key.replace("/", ":")
