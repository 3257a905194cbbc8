"""Cluster from agent 2.1's ``daemon_status`` JSON. Pure.

The heartbeats say who is alive, not ``monitor.nodes``: the agent drops a dead peer's entry, and a living peer's entry lacks ``services``
for a moment while heartbeat settings change. An instance without a report is absent, never "down".

The follower makes the Cluster anew at each event. ``Objects`` then keeps the objects of which nothing has changed.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from osvc_ha.cluster.reading import (
    Known,
    actor_path,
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
from osvc_ha.cluster.types import HELD_AT, Cluster, Instance, Node, Object, Sections
from osvc_ha.planner.errors import ObserveError

AGENT = "2.1"
STATUS = "agent 2.1 status: "

Report = Mapping[str, Any]
Entries = Mapping[str, Report]


def cluster_from_v2(status: Mapping[str, Any], configs: Mapping[str, Sections], local: str, objects: Objects | None = None) -> Cluster:
    """Return the cluster as the agent on ``local`` sees it.

    status: the answer to ``daemon_status``. configs: object path (any form) -> section -> key -> value, unevaluated.
    objects: keeps them from call to call.
    ObserveError names a field that is missing or of a wrong type.
    """
    if "monitor" not in status and "node" in some(status, STATUS, "cluster"):
        raise ObserveError(f"{STATUS}monitor is missing; this is the status of agent 3")
    about = section(status, STATUS, "cluster")
    names = names_at(about, f"{STATUS}cluster", "nodes")
    entries = _entries(section(section(status, STATUS, "monitor"), f"{STATUS}monitor", "nodes"), local)
    if local not in names:
        raise ObserveError(f"{STATUS}cluster.nodes has no {local} ({', '.join(names)}); is this the status of another cluster?")
    alive = _beating(status) | {local}
    nodes = {name: _node(name, entries.get(name), name in alive, local) for name in names}
    return Cluster(
        id=text_at(about, f"{STATUS}cluster", "id"),
        name=text_at(about, f"{STATUS}cluster", "name"),
        local=local,
        nodes=nodes,
        objects=(objects or Objects()).of(entries, configs, names, local, f"{STATUS}monitor.nodes"),
        agent=AGENT,
        # The agent has no field for it, but reports arbitrators, if only {}, exactly when cluster.quorum is on
        # (monitor.py, update_node_data).
        quorum_enabled="arbitrators" in entries[local],
    )


def _entries(nodes: Mapping[str, Any], local: str) -> Entries:
    """Return each node's own report. The local one has to be there: without it nothing is known."""
    for name, entry in nodes.items():
        if not isinstance(entry, Mapping):
            raise ObserveError(f"{STATUS}monitor.nodes.{name} should be an object")
    where = f"{STATUS}monitor.nodes"
    section(section(section(nodes, where, local), f"{where}.{local}", "services"), f"{where}.{local}.services", "status")
    return nodes


def _beating(status: Mapping[str, Any]) -> frozenset[str]:
    """Return the peers that any running heartbeat receiver hears. A stopped receiver still shows its last state, which is old."""
    return frozenset(
        peer
        for key, thread in status.items()
        if key.startswith("hb#") and key.endswith(".rx") and isinstance(thread, Mapping) and thread.get("state", "running") == "running"
        for peer, seen in some(thread, f"{STATUS}{key}", "peers").items()
        if isinstance(seen, Mapping) and seen.get("beating") is True
    )


def _node(name: str, entry: Any, alive: bool, local: str) -> Node:
    if entry is None or (name != local and "services" not in entry and "labels" not in entry):
        return Node(name, alive)
    labels = section(entry, f"{STATUS}monitor.nodes.{name}", "labels")
    return Node(name, alive, bool(entry.get("frozen")), strings(labels), held=entry.get("frozen") == HELD_AT)


class _Look(NamedTuple):
    """The input of the objects. nodes: each with its reports on configs and on instances, by path; the local node comes first."""

    names: tuple[str, ...] = ()
    nodes: tuple[tuple[str, Report, Report], ...] = ()
    configs: Mapping[str, Sections] = {}


class Objects:
    """Makes the objects, and keeps those that did not change."""

    def __init__(self) -> None:
        self._before = _Look()
        self._made: dict[str, Object] = {}

    def of(
        self, entries: Mapping[str, Report], configs: Mapping[str, Sections], names: tuple[str, ...], local: str, where: str
    ) -> dict[str, Object]:
        """Map full path to Object. ObserveError names a field, below ``where``, that is missing or of a wrong type."""
        now = _Look(names, tuple(_reports(entries, local, where)), configs)
        changed = _changed(self._before, now)
        if changed is None:
            self._made = _made(now, None, where)
        elif changed:
            self._made = {**self._made, **_made(now, changed, where)}
        self._before = now
        return self._made


def _reports(entries: Mapping[str, Report], local: str, where: str) -> Iterator[tuple[str, Report, Report]]:
    """The local report comes first: where nodes disagree, it is the newest."""
    for name in sorted(entries, key=lambda node: (node != local, node)):
        services = some(entries[name], f"{where}.{name}", "services")
        below = f"{where}.{name}.services"
        yield name, some(services, below, "config"), some(services, below, "status")


def _changed(before: _Look, now: _Look) -> set[str] | None:
    """Return the short paths of the objects that changed; None when there are other objects or nodes than before."""
    if before.names != now.names or [node[0] for node in before.nodes] != [node[0] for node in now.nodes]:
        return None
    sections = [(old, new) for was, is_now in zip(before.nodes, now.nodes) for old, new in zip(was[1:], is_now[1:])]
    changed: set[str] = set()
    for old, new in (*sections, (before.configs, now.configs)):
        if new is old:
            continue
        if new.keys() != old.keys():
            return None
        # The order of a config's sections matters, and == ignores it.
        changed.update(path for path, report in new.items() if (report is not old[path] if new is now.configs else report != old[path]))
    # Configs may have paths of another form than the status. Those of feed.py have the same.
    same = not now.nodes or all(path in now.nodes[0][1] for path in now.configs)
    return changed if same or not changed else None


def _made(look: _Look, only: set[str] | None, where: str) -> dict[str, Object]:
    """Return all objects, or those of these paths."""
    instances: dict[str, dict[str, Instance]] = {}
    traits: dict[str, tuple[str, str]] = {}
    scopes: dict[str, tuple[str, ...]] = {}
    known: Known = {}
    for name, reported_configs, statuses in look.nodes:
        below = f"{where}.{name}.services"
        for path, short, config in _actors(reported_configs, only, f"{below}.config"):
            if path not in scopes:
                scopes[path] = names_at(config, f"{below}.config.{short}", "scope")
            instances.setdefault(path, {})
        for path, short, report in _actors(statuses, only, f"{below}.status"):
            reported = instances.setdefault(path, {})
            if "avail" in report:
                reported[name] = _instance(name, report, f"{below}.status.{short}", known)
            if path not in traits and "topology" in report:
                traits[path] = (str(report["topology"]), str(report.get("orchestrate") or ""))
    configs = sections_by_path(look.configs if only is None else {path: look.configs[path] for path in only if path in look.configs})
    return {
        path: _object(path, scopes.get(path, ()), instances[path], traits.get(path), configs.get(path, {}), look.names)
        for path in instances
    }


def _object(
    path: str,
    scope: tuple[str, ...],
    instances: Mapping[str, Instance],
    traits: tuple[str, str] | None,
    config: Sections,
    names: tuple[str, ...],
) -> Object:
    topology, orchestrate = traits or _declared(config)
    return Object(path, preferred(scope, config, names), instances, topology, orchestrate, config)


def _actors(found: Report, only: set[str] | None, where: str) -> Iterator[tuple[str, str, Report]]:
    """(full path, short path, entry) of all services and volumes, or of those in ``only``."""
    for short, value in found.items() if only is None else [(path, found[path]) for path in only if path in found]:
        path = actor_path(short)
        if not path:
            continue
        if not isinstance(value, Mapping):
            raise ObserveError(f"{where}.{short} should be an object")
        yield path, short, value


def _declared(config: Sections) -> tuple[str, str]:
    """Topology and orchestrate from the config, for an object without a report on any instance."""
    default = config.get("DEFAULT", {})
    return default.get("topology") or "failover", default.get("orchestrate", "")


def _instance(node: str, report: Mapping[str, Any], where: str, known: Known) -> Instance:
    monitor = some(report, where, "monitor")
    frozen = bool(report.get("frozen"))
    provisioned = report.get("provisioned", True)
    state = monitor.get("status", "")
    return instance_of(known, where, node, report["avail"], report.get("overall"), frozen, provisioned, state, read_order(monitor))
