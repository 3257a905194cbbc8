"""What each node's agent says beside the placement, from the status document of either agent: ``freezes.Report``."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from osvc_ha.agents.moments import moment
from osvc_ha.cluster.freezes import NODE, Flag, Report
from osvc_ha.cluster.reading import actor_path, choose_name

Entry = Mapping[str, Any]


def reports_in(agent: str, document: Entry, origin: str) -> dict[str, Report]:
    """Map node to its report. origin: the node whose agent has made the document. What a node has not told is left empty."""
    entries = at(document, "monitor", "nodes") if agent == "2.1" else at(document, "cluster", "node")
    if agent != "2.1":
        return {name: _of_3(at(entries, name)) for name in entries}
    reports = {name: _of_2(at(entries, name)) for name in entries}
    return {name: report if name == origin else report._replace(sees=None) for name, report in reports.items()}


def at(document: Any, *keys: str) -> Entry:
    """Return the JSON object below these keys; empty where there is none."""
    for key in keys:
        document = document.get(key) if isinstance(document, Mapping) else None
    return document if isinstance(document, Mapping) else {}


def _of_2(entry: Entry) -> Report:
    statuses = at(entry, "services", "status")
    instances = {actor_path(short): (at(statuses, short), at(statuses, short, "monitor")) for short in statuses}
    return _report(entry, at(entry, "monitor"), instances, "status", "")


def _of_3(entry: Entry) -> Report:
    reported = at(entry, "instance")
    instances = {actor_path(short): (at(reported, short, "status"), at(reported, short, "monitor")) for short in reported}
    return _report(at(entry, "status"), at(entry, "monitor"), instances, "state", "_at")


def _report(status: Entry, monitor: Entry, instances: Mapping[str, tuple[Entry, Entry]], state: str, suffix: str) -> Report:
    """state, suffix: the agent's word for a monitor's state, and what it appends to the names of times."""
    services = {path: instance for path, instance in instances.items() if path}

    def time(entry: Entry, name: str) -> float:
        reported = entry.get(name + suffix)
        return float(reported) if isinstance(reported, (int, float)) else moment(str(reported), exact=True) or 0.0

    flags = {path: Flag(time(reported, "frozen")) for path, (reported, _) in services.items()}
    flags[NODE] = Flag(time(status, "frozen"), time(monitor, "local_expect_updated"))
    resources = {path: at(reported, choose_name(reported, "resources")) for path, (reported, _) in services.items()}
    stops = {path: time(reported, "stopped") for path, (reported, _) in services.items()}
    asked = at(status, choose_name(status, "arbitrators"))
    arbitrators = [at(asked, name) for name in asked]
    weights = [(arbitrator.get("weight") or 1, arbitrator.get("status") == "up") for arbitrator in arbitrators]
    return Report(
        str(monitor.get(state, "")),
        time(monitor, f"{state}_updated"),
        frozenset(node for node, generation in at(status, "gen").items() if generation),
        {key: flag for key, flag in flags.items() if flag.at},
        (sum(weight for weight, up in weights if up), sum(weight for weight, _ in weights)),
        {path: tuple(_lines(own)) for path, own in resources.items()},
        {path: _list_down(own) for path, own in resources.items()},
        {path: _list_warnings(own) for path, own in resources.items()},
        {path: time(reported, "last_started") for path, (reported, _) in services.items() if f"last_started{suffix}" in reported},
        {path: time(own, f"{state}_updated") for path, (_, own) in services.items()},
        {path: stopped_at for path, stopped_at in stops.items() if stopped_at},
    )


def _list_warnings(resources: Entry) -> dict[str, tuple[str, ...]]:
    return {rid: tuple(text for level, text in _lines({rid: resources[rid]}) if level != "info") for rid in resources}


def _list_down(resources: Entry) -> tuple[str, ...]:
    return tuple(rid for rid in resources if at(resources, rid).get("status") == "down" and not at(resources, rid).get("optional"))


def _lines(resources: Entry) -> Iterator[tuple[str, str]]:
    """(level, text). Agent 2.1 writes both into one string."""
    for rid in resources:
        for line in at(resources, rid).get("log") or ():
            level, _, text = str(line).partition(": ")
            yield (str(line.get("level")), str(line.get("message"))) if isinstance(line, Mapping) else (level, text)
