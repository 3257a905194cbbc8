"""Cluster from agent 3's cluster status JSON (``GET /api/cluster/status``, ``om cluster status -o json``). Pure.

A dead peer disappears from ``cluster.node``. Its name stays in ``cluster.config.nodes`` and in the scopes, so it is a node that is not
alive and has no instances. After ``om daemon stop`` a peer stays in ``cluster.node`` for a minute, so the heartbeats say who is alive, as
in v2.py.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from osvc_ha.cluster.reading import (
    Known,
    actor_path,
    choose_name,
    instance_of,
    names_at,
    preferred,
    read_order,
    section,
    sections_by_path,
    some,
    strings,
    text_at,
)
from osvc_ha.cluster.types import HELD_YEAR, Cluster, Instance, Node, Object, Sections
from osvc_ha.planner.errors import ObserveError

AGENT = "3"
STATUS = "agent 3 status: "
# Go's zero time: "never".
ZERO_TIME = "0001-01-01"
# The state after `monitor_action = switch`. The agent treats it as a failed start, which earlier agents also call it.
EVICTED = "evicted"


def cluster_from_v3(status: Mapping[str, Any], configs: Mapping[str, Sections], local: str) -> Cluster:
    """Return the cluster as the agent on ``local`` sees it.

    status: the cluster status document. configs: object path (any form) -> section -> key -> value, unevaluated.
    ObserveError names a field that is missing or of a wrong type.
    """
    if "monitor" in status and "config" not in some(status, STATUS, "cluster"):
        raise ObserveError(f"{STATUS}cluster.config is missing; this is the status of agent 2.1")
    about = section(status, STATUS, "cluster")
    where = f"{STATUS}cluster"
    config = section(about, where, "config")
    names = names_at(config, f"{where}.config", "nodes")
    entries = section(about, where, "node")
    if local not in names:
        raise ObserveError(f"{where}.config.nodes has no {local} ({', '.join(names)}); is this the status of another cluster?")
    own = section(entries, f"{where}.node", local)
    section(own, f"{where}.node.{local}", "instance")
    alive = list_beating_peers(entries, local) | {local}
    return Cluster(
        id=text_at(config, f"{where}.config", "id"),
        name=text_at(config, f"{where}.config", "name"),
        local=local,
        nodes={name: _node(name, entries, name in alive) for name in names},
        objects=_objects(about, sections_by_path(configs), names, local),
        agent=AGENT,
        quorum_enabled=config.get("quorum") is True,
        # Only the releases describe their agent there.
        has_candidate="agent" not in own,
    )


def list_beating_peers(entries: Mapping[str, Any], local: str) -> frozenset[str]:
    """Return the peers that any running heartbeat receiver of this node hears. entries: ``cluster.node``."""
    where = f"{STATUS}cluster.node.{local}"
    own = section(entries, f"{STATUS}cluster.node", local)
    heartbeat = section(section(own, where, "daemon"), f"{where}.daemon", "heartbeat")
    streams = heartbeat.get("streams") or []
    if not isinstance(streams, list) or not all(isinstance(stream, Mapping) for stream in streams):
        raise ObserveError(f"{where}.daemon.heartbeat.streams should be a list of objects")
    return frozenset(
        peer
        for stream in streams
        if str(stream.get("id")).endswith(".rx") and stream.get("state") == "running"
        for peer, seen in some(stream, f"{where}.daemon.heartbeat.streams", choose_name(stream, "peers")).items()
        if isinstance(seen, Mapping) and _is_beating(seen, some(entries, f"{STATUS}cluster.node", peer), peer)
    )


def _is_beating(seen: Mapping[str, Any], entry: Mapping[str, Any], peer: str) -> bool:
    """After a stall of this machine, is_beating may be false for a minute (daemon/hb/hbctrl/peer_watcher.go).

    The daemon then keeps the peer's entry. If it has heard the peer before, it otherwise does that only for a maintenance.
    """
    state = some(entry, f"{STATUS}cluster.node.{peer}", "monitor").get("state")
    return seen.get("is_beating") is True or (state == "idle" and _is_set(seen.get("last_beating_at")))


def _node(name: str, entries: Mapping[str, Any], beating: bool) -> Node:
    if name not in entries:
        return Node(name, alive=False)
    where = f"{STATUS}cluster.node.{name}"
    entry = section(entries, f"{STATUS}cluster.node", name)
    # A node without labels has {} or, a nil map in Go, null.
    config = section(entry, where, "config")
    if "labels" not in config:
        raise ObserveError(f"{where}.config.labels is missing")
    labels = some(config, f"{where}.config", "labels")
    frozen_at = some(entry, where, "status").get("frozen_at")
    return Node(name, beating, _is_set(frozen_at), strings(labels), held=str(frozen_at).startswith(HELD_YEAR))


def _objects(about: Mapping[str, Any], configs: Mapping[str, Sections], names: tuple[str, ...], local: str) -> dict[str, Object]:
    where = f"{STATUS}cluster"
    described: dict[str, Mapping[str, Any]] = {}
    instances: dict[str, dict[str, Instance]] = {}
    known: Known = {}
    aggregates = some(about, where, "object")
    for short in aggregates:
        path = actor_path(short)
        if path:
            described[path] = section(aggregates, f"{where}.object", short)
            instances[path] = {}
    entries = section(about, where, "node")
    for name in sorted(entries, key=lambda node: (node != local, node)):
        report = some(section(entries, f"{where}.node", name), f"{where}.node.{name}", "instance")
        for short in report:
            path = actor_path(short)
            if not path:
                continue
            here = f"{where}.node.{name}.instance.{short}"
            entry = section(report, f"{where}.node.{name}.instance", short)
            if path not in described and entry.get("config") is not None:
                described[path] = section(entry, here, "config")
            reported = instances.setdefault(path, {})
            if entry.get("status") is not None:
                reported[name] = _instance(name, entry, here, known)
    # The status keeps the name of a purged object, without any instance or scope.
    real = [path for path in instances if instances[path] or described.get(path, {}).get("scope") or path in configs]
    return {path: _object(path, described.get(path, {}), instances[path], configs.get(path, {}), names) for path in real}


def _object(path: str, report: Mapping[str, Any], instances: Mapping[str, Instance], config: Sections, names: tuple[str, ...]) -> Object:
    scope = () if report.get("scope") is None else names_at(report, f"{STATUS}cluster.object.{path}", "scope")
    default = config.get("DEFAULT", {})
    return Object(
        path,
        preferred(scope, config, names),
        instances,
        str(report.get("topology") or default.get("topology") or "failover"),
        str(report.get("orchestrate") or default.get("orchestrate") or ""),
        config,
    )


def _instance(node: str, entry: Mapping[str, Any], where: str, known: Known) -> Instance:
    status = section(entry, where, "status")
    avail = text_at(status, f"{where}.status", "avail")
    monitor = some(entry, where, "monitor")
    frozen = _is_set(status.get("frozen_at"))
    provisioned = status.get("provisioned", True)
    state = monitor.get("state", "")
    if state == EVICTED:
        state = "start failed"
    stopped = _is_set(status.get("stopped_at"))
    return instance_of(known, where, node, avail, status.get("overall"), frozen, provisioned, state, read_order(monitor), stopped)


def _is_set(moment: object) -> bool:
    """Is this a real RFC 3339 time, and not absent, null or Go's zero time?"""
    return bool(moment) and not str(moment).startswith(ZERO_TIME)
