"""The resources of osvc_ha in services' configs, and their keywords, unevaluated. Pure.

Agent 2.1 names them by driver, agent 3 by command.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from types import MappingProxyType
from typing import Any

from osvc_ha.cluster.types import Cluster, Object, filled
from osvc_ha.planner.types import ConfigT, System

# System -> the keywords that decide about listeners, so a snapshot has them.
SHOWN: Mapping[str, tuple[str, ...]] = MappingProxyType(
    {"haproxy": ("bind",), "redis": ("port", "down_after"), "traefikd": ("bind", "port", "http_port")}
)
# Their defaults. The systems take them from here, because the core imports no system.
REDIS_PORT = 6379
HTTPS_PORT = 443
HTTP_PORT = 80
DOWN_AFTER = 5000
LONGEST_DOWN_AFTER = 3_600_000
EVERYWHERE = ("*",)
# A value with spaces has its quotes around the whole assignment, or after the equals sign.
SET = r'"OSVC_HA_{0}=([^"]*)"|\bOSVC_HA_{0}=(?:"([^"]*)"|(\S*))'

Binds = tuple[str, ...]


def is_of(system: str, keys: Mapping[str, str]) -> bool:
    """Is this section of a service a resource of that system?"""
    return keys.get("type") == f"ha{system}" or f" resource {system} " in keys.get("start", "")


def list_traefiks(cluster: Cluster) -> list[Object]:
    """Return the services that run Traefik."""
    return [service for service in cluster.objects.values() if any(is_of("traefikd", keys) for keys in service.config.values())]


def values_of(owner: Object, system: str, keyword: str, node: str = "") -> Iterator[str]:
    """Yield the value of a keyword in each resource of that system, empty where it is not set."""
    for keys in owner.config.values():
        if is_of(system, keys):
            yield filled(_value(keys, keyword, node), owner, node)


def down_after_of(owner: Object | None, node: str) -> int:
    """Return milliseconds for which a service's Sentinels wait for their master: by its redis resource, else by its [env]. 0: not known."""
    if owner is None:
        return 0
    said = next(
        (value or str(DOWN_AFTER) for value in values_of(owner, "redis", "down_after", node)), owner.env.get("down_after", "")
    ).strip()
    return int(said) if re.fullmatch("[0-9]{1,7}", said) and int(said) <= LONGEST_DOWN_AFTER else 0


def shown_of(keys: Mapping[str, str]) -> dict[str, str]:
    """Return the part of a section that a snapshot shows: those keywords, and what tells that the resource is ours."""
    found: dict[str, str] = {}
    for system, keywords in SHOWN.items():
        if is_of(system, keys):
            found.update({key: value for key, value in keys.items() if key.partition("@")[0] in keywords})
            for key in (key for key in keys if key.partition("@")[0] == "environment"):
                said = (re.search(SET.format(keyword.upper()), keys[key]) for keyword in keywords)
                found[key] = " ".join(match.group(0) for match in said if match)
            if "start" in keys:
                found["start"] = f"osvc-ha resource {system} start"
    return found


def _value(keys: Mapping[str, str], keyword: str, node: str) -> str:
    said = re.search(SET.format(keyword.upper()), keys.get(f"environment@{node}", keys.get("environment", "")))
    if said:
        return next(filter(None, said.groups()), "")
    return keys.get(f"{keyword}@{node}", keys.get(keyword, ""))


def fronts_of(cluster: Cluster, bind: Binds | None = None) -> Mapping[str, Binds]:
    """Map node to the addresses on which HAProxy listens there. Without any haproxy resource in the cluster, every node may have one.

    bind: take these addresses instead, for every node that has HAProxy and for this one.
    """
    found: dict[str, Binds] = {}
    for owner in cluster.objects.values():
        if any(map(is_front, owner.config.values())):
            for node in owner.scope:
                found[node] = (*found.get(node, ()), *front_of(owner, node))
    if bind is None:
        return found or dict.fromkeys(cluster.nodes, EVERYWHERE)
    return dict.fromkeys((*(found or cluster.nodes), cluster.local), _addresses(",".join(bind)))


def front_of(owner: Object, node: str) -> Binds:
    """Return the addresses on which the HAProxy of one service listens there."""
    return tuple(address for text in values_of(owner, "haproxy", "bind", node) for address in _addresses(text))


def is_front(keys: Mapping[str, str]) -> bool:
    """Is this section of a service HAProxy?"""
    return is_of("haproxy", keys)


def _addresses(text: str) -> Binds:
    """A reference that only the agent can evaluate stays as it is, and is equal to no address."""
    return tuple(word.strip().rpartition("@")[2] for word in text.split(",") if word.strip()) or EVERYWHERE


def read_config(system: System[ConfigT, Any, Any], service: Object) -> ConfigT:
    """Return the keywords of a service's resource of that system, without an agent that evaluates them."""
    given = {keyword.name: next(values_of(service, system.name, keyword.name), "") for keyword in system.keywords}
    return system.parse({**{name: value for name, value in given.items() if value}, "path": service.path})
