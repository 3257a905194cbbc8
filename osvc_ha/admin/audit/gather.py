"""Reads what an audit needs from this node's agent, and examines a node's files, networks and images."""

from __future__ import annotations

import fnmatch
import math
import os
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from itertools import groupby
from pathlib import Path
from typing import Any

lazy import psutil

from osvc_ha.admin.doctor.parsing import find_longest_timeout
from osvc_ha.admin.operations.asking import ask_services
from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.monitors import at, reports_in
from osvc_ha.agents.om import node_section
from osvc_ha.agents.service_login import CLUSTER, Sec
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.agents.sources.surroundings import read_snapshot_file
from osvc_ha.cluster.containers import lasting_containers
from osvc_ha.cluster.freezes import Reports
from osvc_ha.cluster.reasons import DOWN, state_of
from osvc_ha.cluster.timers import parse_seconds
from osvc_ha.cluster.types import Cluster, full_path
from osvc_ha.host import Host
from osvc_ha.machine.processes import measure_tree
from osvc_ha.planner.errors import HaError, ObserveError

from .knowledge import Knowledge, from_configs, from_snapshot
from .memory import AVAILABLE
from .profiles import Names

READY_SECONDS = 5.0
BEHIND = re.compile(r"the copy on (\S+) is not current")
LEADER = re.compile(r"(?:master|primary|leader): ([\w.-]+)")


def gather(snapshot: Path | None, node: str, host: Host, at_once: bool = False) -> tuple[Cluster, Knowledge]:
    """Read a snapshot, or this node's agent. No other node is asked. at_once: also read an agent that has just started."""
    if snapshot:
        cluster, document = read_snapshot_file(snapshot, host, node)
        try:
            return cluster, from_snapshot(document, cluster)
        except ObserveError as error:
            raise ObserveError(f"{snapshot}: {error}") from error
    reader = Source(None, node, host)
    cluster = reader.read() if at_once else reader.read_joined()
    reports = {name: report for name, report in reports_in(cluster.agent, reader.status, cluster.local).items() if name in cluster.alive()}
    paths = map(full_path, (*at(reader.status, "monitor", "services"), *at(reader.status, "cluster", "object")))
    known = from_configs(cluster)
    objects = tuple(path for path in paths if path.split("/")[1] in ("sec", "cfg"))
    return cluster, known._replace(
        arbitrators=reports[cluster.local].votes[0] if cluster.local in reports else 0,
        leaders=_find_leaders(cluster, reports),
        objects=objects,
        lacking_keys=tuple(_find_lacking_keys(known, objects, host)),
        warnings={path: (text,) for path, text in _list_status_lines(reports) if "trustedIPs" in text},
        behind=_find_stale_copies(reports),
        down=tuple(path for path, service in cluster.objects.items() if service.placed() and state_of(service, cluster, reports) == DOWN),
        **_read_heartbeat_fields(cluster, host),
    )


def _find_lacking_keys(known: Knowledge, objects: Names, host: Host) -> Iterator[str]:
    """Yield the ``Profile.keys`` that an existing object lacks.

    Only the names of the keys are read. A node may know an object whose config it does not have.
    """
    needed = sorted({entry for profile in known.profiles.values() for entry in profile.keys})
    for name, entries in groupby(needed, lambda entry: entry.partition(" ")[0]):
        if name not in objects:
            continue
        with suppress(HaError):
            config = Sec(name, host).config_of(name)
            if config:
                yield from (entry for entry in entries if not fnmatch.filter(config.get("data", ()), entry.partition(" ")[2]))


def _list_status_lines(reports: Reports) -> Iterator[tuple[str, str]]:
    """Yield each line of each resource's status, after its service."""
    return ((path, text) for report in reports.values() for path, lines in report.lines.items() for _, text in lines)


def _find_leaders(cluster: Cluster, reports: Reports) -> dict[str, str]:
    """Map each service to the leader that its members' statuses name. A leader on which they disagree is unknown."""
    named: dict[str, set[str]] = {}
    for path, text in _list_status_lines(reports):
        if match := LEADER.match(text):
            named.setdefault(path, set()).add(match[1])
    return {path: min(nodes) for path, nodes in named.items() if len(nodes) == 1 and min(nodes) in cluster.alive()}


def _find_stale_copies(reports: Reports) -> dict[str, Names]:
    """Map each service to the nodes without a current copy of its folder."""
    found: dict[str, Names] = {}
    for path, text in _list_status_lines(reports):
        if match := BEHIND.search(text):
            found[path] = (*found.get(path, ()), match[1])
    return found


def _read_heartbeat_fields(cluster: Cluster, host: Host) -> Mapping[str, Any]:
    """Return the fields of Knowledge that come from the cluster's config; none if that cannot be read."""
    with suppress(HaError):
        config = Sec("", host).config_of(CLUSTER[cluster.agent])
        ready_seconds = parse_seconds(node_section("node", host).get("ready_period", "")) or READY_SECONDS
        return {
            "takeover": math.ceil(find_longest_timeout(config, cluster.local) + ready_seconds),
            "relay": any(name.startswith("hb#") and keys.get("type") in ("relay", "disk") for name, keys in config.items()),
        }
    return {}


def find_refusing(cluster: Cluster, host: Host) -> dict[str, Names]:
    """Map each service to the nodes that refuse its clients now."""
    found: dict[str, set[str]] = {}
    for answer in ask_services(cluster, [path for path, service in cluster.objects.items() if service.placed()], host):
        if answer.refusal and not answer.unreached:
            found.setdefault(answer.question.path, set()).add(answer.question.node)
    return {path: tuple(sorted(nodes)) for path, nodes in found.items()}


def list_needs_on(cluster: Cluster, known: Knowledge, node: str) -> Names:
    """Return what the services need on a node."""
    profiles = (profile for path, profile in known.profiles.items() if node in cluster.objects[path].scope)
    return tuple(dict.fromkeys(need for profile in profiles for need in profile.needs))


def find_lacking_here(needs: Names, host: Host) -> Iterator[str]:
    """Yield the needs that this node lacks, and ``origin NEED`` for an image that may be in no registry."""
    for need in needs:
        first, _, rest = need.partition(" ")
        kind, _, name = rest.partition(" ")
        if "{" in need:
            # Only the agent can evaluate that reference.
            continue
        if first == "file":
            if not os.path.exists(rest):
                yield need
        elif kind == "network":
            if open_engine(first, host).find_network(name) is None:
                yield need
        elif (image := open_engine(first, host).find_image(name)) is None:
            yield need
        elif not image.is_from_registry:
            yield f"origin {need}"


def measure_memory(cluster: Cluster, host: Host) -> dict[str, int]:
    """Return this node's available megabytes, and those of the containers of each failover service that runs here."""
    found = {AVAILABLE: psutil.virtual_memory().available >> 20}
    for path, service in cluster.objects.items():
        if service.topology != "flex" and cluster.is_placed(path):
            engines = {name: service.config[rid].get("type", "docker") for rid, name in lasting_containers(service).items()}
            named = ((engine, name) for name, engine in engines.items() if engine in ("docker", "podman"))
            containers = (open_engine(engine, host).find_container(name) for engine, name in named)
            pids = (container.pid for container in containers if container)
            found[path] = math.ceil(sum(map(measure_tree, filter(None, pids))) / 2**20)
    return found
