"""Makes AgentFacts from the Cluster, the cluster's config, and the agents' status documents. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from typing import Any

from osvc_ha.admin.doctor.facts import AgentFacts, Bounds, NodeFacts
from osvc_ha.admin.install.settings import read_arbitrators
from osvc_ha.admin.install.state import HOOK, LABEL, REJOIN
from osvc_ha.cluster.containers import is_on
from osvc_ha.cluster.listeners import Discovery
from osvc_ha.cluster.networks import find_network, has_table
from osvc_ha.cluster.reading import actor_path, choose_name, some
from osvc_ha.cluster.timers import Heartbeat, read_heartbeat
from osvc_ha.cluster.types import Cluster, Object, Sections

RESOURCE = re.compile(r"osvc-ha (?:resource (\w+)|(watch))\b")
SECRET_KEYS = ("password_file", "tls_key", "token_file", "key_file", "keyfile")
NANOSECOND = 1e-9
HEARTBEAT_PORT = 10000
# The driver groups of 2.1 with drivers of osvc_ha.
GROUPS = ("app", "disk", "fs")


def make_agent_facts(cluster: Cluster, config: Sections, found: Discovery, types: Collection[str]) -> AgentFacts:
    """Return the part that is the same for both agents.

    config: the cluster's. found: the L4 listeners. types: those of our drivers for 2.1.
    """
    nodes = {
        name: NodeFacts(label=node.labels.get(LABEL, ""), frozen=node.frozen, held=node.held)
        for name, node in cluster.nodes.items()
        if node.alive
    }
    beats = {name: read_heartbeat(keys, cluster.local) for name, keys in config.items() if name.startswith("hb#")}
    here = sorted(cluster.objects_here().items())
    native = {path: _find_native_resources(service.config, types) for path, service in here}
    majorities = {path: _find_better_flex_min(service) for path, service in here}
    return AgentFacts(
        kind=cluster.agent,
        local=cluster.local,
        members=tuple(sorted(cluster.nodes)),
        nodes=nodes,
        quorum=cluster.quorum_enabled,
        heartbeats=beats,
        arbitrators=read_arbitrators(config),
        stonith=tuple(sorted(name.partition("#")[2] for name in config if name.startswith("stonith#"))),
        fenced=tuple(path for path, service in here if service.config.get("DEFAULT", {}).get("stonith") == "true"),
        hook=config.get(HOOK, {}),
        listeners={listener.key: listener.port for listener in found.listeners},
        systems=tuple(sorted(set(_list_systems_here(cluster)))),
        secret_files=tuple(sorted(set(_list_secret_files(cluster)))),
        native={path: ours for path, ours in native.items() if ours},
        datagrams=frozenset(f"{name}{thread}" for name, keys in config.items() if _is_multicast(name, keys) for thread in ("", ".rx")),
        idle=_is_idle(cluster),
        podman=tuple(path for path, service in here if any(_is_podman(service, keys) for keys in service.config.values())),
        services=any(service.config and not path.startswith("system/") for path, service in here),
        withheld=tuple(path for path, service in sorted(cluster.objects.items()) if not service.config and _is_elsewhere(service, cluster)),
        rejoin=config.get(REJOIN, {}),
        majorities={path: least for path, least in majorities.items() if least is not None},
    )


def find_longest_timeout(config: Sections, local: str) -> float:
    """Return the seconds after which a silent peer counts as dead. config: the cluster's."""
    timeouts = (read_heartbeat(keys, local).timeout for name, keys in config.items() if name.startswith("hb#"))
    return max(timeouts, default=Heartbeat().timeout)


def _find_better_flex_min(service: Object) -> int | None:
    """Return the majority, for a service of ours that runs on all its nodes and has another flex_min; else None."""
    if has_table(service) or find_network(service):
        # Each instance serves its own node, and no service names these in `parents`.
        return None
    keys = service.config.get("DEFAULT", {})
    majority = len(service.scope) // 2 + 1
    least = keys.get("flex_min", "")
    if keys.get("flex_target", least) != "{#nodes}" or len(service.scope) < 3 or not any(_list_systems_in(service.config)):
        return None
    return None if least == str(majority) else majority


def _is_elsewhere(service: Object, cluster: Cluster) -> bool:
    """Does another node that is alive have it, and not this one?"""
    return cluster.local not in service.scope and not set(service.instances).isdisjoint(cluster.alive())


def _is_multicast(section: str, keys: Mapping[str, str]) -> bool:
    return section.startswith("hb#") and keys.get("type") == "multicast"


def _is_idle(cluster: Cluster) -> bool:
    """Is every service here that has a follower stopped? Then no follower has to run."""
    having = [service for service in cluster.objects_here().values() if "follow" in _list_systems_in(service.config)]
    here = [service.instances.get(cluster.local) for service in having]
    return bool(here) and all(instance is not None and not instance.up and not instance.starting for instance in here)


def _is_podman(owner: Object, keys: Mapping[str, str]) -> bool:
    """Is it an enabled Podman container? In the templates a value of [env] enables it."""
    return keys.get("type") == "podman" and not is_on(owner, keys, "disable")


def _find_native_resources(config: Sections, types: Collection[str]) -> dict[str, str]:
    """Map each resource to type, without resources that run inside a container or virtual machine of the service."""
    return {
        rid: keys["type"]
        for rid, keys in config.items()
        if rid.partition("#")[0] in GROUPS and keys.get("type") in types
        # 2.1 has two ways to mark those (core/objects/builder.py, add_resource).
        if keys.get("encap", "false") == "false" and "encap" not in keys.get("tags", "").split()
    }


def _list_secret_files(cluster: Cluster) -> Iterator[str]:
    """Yield the password and key files that services name, in a driver's keywords or in [env]."""
    for service in cluster.objects_here().values():
        for keys in service.config.values():
            yield from (value for key, value in keys.items() if key.partition("@")[0].endswith(SECRET_KEYS) and value.startswith("/"))


def _list_systems_here(cluster: Cluster) -> Iterator[str]:
    """Yield the osvc_ha systems in services with a config on this node."""
    for service in cluster.objects_here().values():
        yield from _list_systems_in(service.config)


def _list_systems_in(config: Sections) -> Iterator[str]:
    """Yield the systems in a config. They are recognised by driver type on 2.1, and by command on 3."""
    for section, keys in config.items():
        kind = keys.get("type", "")
        if section.partition("#")[0] in GROUPS and kind.startswith("ha"):
            yield kind[2:]
        for value in keys.values():
            for system, watch in RESOURCE.findall(value):
                yield "follow" if watch else system


def add_status_of_v2(facts: AgentFacts, status: Mapping[str, Any], own: NodeFacts) -> AgentFacts:
    """Add what only 2.1's status contains. own: this node's timers and split action, as 2.1 reports none. May raise ObserveError."""
    where = "agent 2.1 status: monitor"
    entries = some(some(status, "agent 2.1 status: ", "monitor"), where, "nodes")
    nodes = {name: _parse_node_of_v2(node, some(entries, f"{where}.nodes", name)) for name, node in facts.nodes.items()}
    if facts.local in nodes:
        nodes[facts.local] = replace(nodes[facts.local], ready=own.ready, grace=own.grace, split=own.split)
    ports = {}
    for name, thread in status.items():
        about = thread.get("config") if isinstance(thread, Mapping) else None
        if isinstance(about, Mapping) and isinstance(about.get("port"), int) and (name == "listener" or name.endswith(".rx")):
            ports[name] = about["port"]
    services = {name: some(some(entries, f"{where}.nodes", name), f"{where}.nodes.{name}", "services") for name in facts.nodes}
    return replace(facts, nodes=nodes, ports=ports, resources=_parse_resources(services, facts.local))


def _parse_node_of_v2(node: NodeFacts, entry: Mapping[str, Any]) -> NodeFacts:
    return replace(node, version=str(entry.get("agent", "")), votes=_parse_votes(entry.get("arbitrators")))


def _parse_votes(reported: object) -> dict[str, str] | None:
    """Map each arbitrator to its state. Both agents report only the arbitrators that they ask. 2.1 uses the section's full name."""
    if not isinstance(reported, Mapping):
        return None
    return {str(name).rpartition("#")[2]: str(report.get("status", "")) for name, report in reported.items() if isinstance(report, Mapping)}


def _parse_resources(services: Mapping[str, Mapping[str, Any]], local: str) -> dict[str, dict[str, frozenset[str]]]:
    """Map node -> service -> the resources of its instance, if that was evaluated with this node's config.

    services: each node's, as it reports them.
    """
    known = {path: about.get("csum") for path, about, _ in _list_instances(services.get(local, {}), local)}
    return {
        name: {
            path: frozenset(status["resources"])
            for path, about, status in _list_instances(reported, name)
            if about.get("csum") == known.get(path)
            and _read_update_time(status) >= _read_update_time(about)
            and isinstance(status.get("resources"), Mapping)
        }
        for name, reported in services.items()
    }


def _list_instances(services: Mapping[str, Any], node: str) -> Iterator[tuple[str, Mapping[str, Any], Mapping[str, Any]]]:
    """Yield (full path, the node's information about the config, the status)."""
    where = f"agent 2.1 status: monitor.nodes.{node}.services"
    configs = some(services, where, "config")
    statuses = some(services, where, "status")
    for short in statuses:
        if actor_path(short) and short in configs:
            yield actor_path(short), some(configs, f"{where}.config", short), some(statuses, f"{where}.status", short)


def _read_update_time(about: Mapping[str, Any]) -> float:
    stamp = about.get("updated")
    return float(stamp) if isinstance(stamp, (int, float)) else 0.0


def add_status_of_v3(facts: AgentFacts, status: Mapping[str, Any], config: Sections) -> AgentFacts:
    """Add what only 3's status contains, for every node that it hears. May raise ObserveError."""
    where = "agent 3 status: cluster.node"
    entries = some(some(status, "agent 3 status: ", "cluster"), "agent 3 status: cluster", "node")
    nodes = {name: _parse_node_of_v3(node, some(entries, where, name), f"{where}.{name}") for name, node in facts.nodes.items()}
    listener = some(some(some(entries, where, facts.local), where, "daemon"), where, "listener")
    ports = {"listener": int(listener["port"])} if str(listener.get("port", "")).isdecimal() else {}
    for name, keys in config.items():
        if name.startswith("hb#") and keys.get("type", "unicast") in ("unicast", "multicast"):
            port = keys.get(f"port@{facts.local}", keys.get("port", ""))
            ports[name] = int(port) if port.isdecimal() else HEARTBEAT_PORT
    return replace(facts, nodes=nodes, ports=ports)


def _parse_node_of_v3(node: NodeFacts, entry: Mapping[str, Any], where: str) -> NodeFacts:
    config = some(entry, where, "config")
    status = some(entry, where, "status")
    ready = config.get("ready_period")
    grace = config.get("rejoin_grace_period")
    return replace(
        node,
        version=str(some(entry, where, "agent").get("version") or status.get("agent", "")),
        ready=ready * NANOSECOND if isinstance(ready, (int, float)) else None,
        grace=grace * NANOSECOND if isinstance(grace, (int, float)) else None,
        split=str(config.get("split_action", "")),
        votes=_parse_votes(status.get(choose_name(status, "arbitrators"))),
    )


def add_clocks(facts: AgentFacts, clocks: Mapping[str, Bounds]) -> AgentFacts:
    """Add the clocks of the peers."""
    nodes: dict[str, NodeFacts] = {name: replace(node, clock=clocks.get(name, node.clock)) for name, node in facts.nodes.items()}
    return replace(facts, nodes=nodes)


def parse_hard_limit(limits: str) -> int | None:
    """Return the hard limit of open files, from the text of /proc/<pid>/limits."""
    for line in limits.splitlines():
        if line.startswith("Max open files"):
            value: tuple[str, ...] = tuple(line.split())
            return 1 << 30 if value[4] == "unlimited" else int(value[4])
    return None
