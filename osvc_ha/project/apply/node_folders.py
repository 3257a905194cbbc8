"""Finds and restores the folders of containers that run on every node. Each node has its own."""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from osvc_ha.admin.operations.file_copies import run_rsync
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.containers import mounts_in, options_in
from osvc_ha.cluster.conventions import locate_carried
from osvc_ha.cluster.projects import list_imported
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import node_files
from osvc_ha.machine.engine.sdk import Docker
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.machine.peers import answerable
from osvc_ha.project.apply import returning
from osvc_ha.project.backup.staging import STAGING
from osvc_ha.project.containers import list_containers
from osvc_ha.project.plan.head import Placing
from osvc_ha.project.plan.record import Place, Record
from osvc_ha.project.translate.containers import TIME, Mount, is_within


def list_written(project: str, cluster: Cluster) -> Iterator[Place]:
    """Yield each folder that such a container writes to. Its source is the one on the nodes."""
    for service in map(cluster.object, list_imported(project, cluster)):
        if service.topology != "flex":
            continue
        for container in list_containers(service):
            words = shlex.split(service.config[container.rid].get("run_args", ""))
            for fields in mounts_in(options_in(words)):
                if _is_written_data(fields, service.path):
                    yield Place(fields["source"], container.name.removeprefix(f"{project}."), fields["target"], service.path, "")


def _is_written_data(fields: Mapping[str, str], path: str) -> bool:
    source = fields.get("source", "")
    is_elsewhere = "device" in fields or "volume-driver" in fields
    if not source or source in TIME or is_elsewhere or "readonly" in fields:
        return False
    return is_within(source, locate_carried(path)) or Mount(fields.get("type", ""), source, "", True).is_data


def list_node_folders(project: str, record: Record, cluster: Cluster) -> list[Place]:
    """Return one place for each of those folders and each node. The record of the deploy has none, because nodes join later."""
    found: dict[tuple[str, str], Place] = {}
    for place in list_written(project, cluster):
        if is_within(record.directory, place.source):
            continue
        # The home has the original of what another container keeps, and the backup has that already.
        is_saved = any(other.source and is_within(place.source, other.source) for other in record.places)
        for node in cluster.object(place.service).scope:
            if not (is_saved and node == record.home):
                found.setdefault((place.source, node), replace(place, node=node))
    return list(found.values())


def add_node_folders(project: str, record: Record, orders: Orders) -> Record:
    """Return a record with those of these places that exist, or whose node is down."""
    cluster = orders.read()
    places = list(record.places)
    for place in list_node_folders(project, record, cluster):
        # A copy of the project gets other paths for these, so it shares nothing.
        source = "" if is_within(place.source, locate_carried(place.service)) else place.source
        if place.node not in cluster.alive():
            places.append(replace(place, source=source))
        elif path := orders.reach(place.node).ask(_locate_source, place.source):
            places.append(replace(place, source=source, current=path))
    return record._replace(places=places)


@answerable
def _locate_source(host: Host, source: str) -> str | None:
    """Return the path of a folder or a volume; None if this node has none."""
    if source.startswith("/"):
        return source if os.path.exists(source) else None
    return Docker(host).list_volumes().get(source)


def match_nodes(saved: Sequence[str], nodes: Sequence[str]) -> dict[str, str | None]:
    """Map each node of a backup to the one that gets its folders: itself, else one that has none in the backup. None if none is left."""
    spare = iter(sorted(set(nodes) - set(saved)))
    return {node: node if node in nodes else next(spare, None) for node in sorted(set(saved))}


def send_restored(project: str, staged: Mapping[Place, Path], orders: Orders) -> tuple[list[Placing], list[str]]:
    """Bring restored data that stays on one node to that node. Return where it waits, and what a user has to know."""
    nodes = match_nodes([place.node for place in staged if place.node], list(orders.read().nodes))
    placings = []
    lines = []
    for number, (place, path) in enumerate(staged.items()):
        node = nodes[place.node] if place.node else orders.local
        if node is None or node not in orders.read().alive():
            lines.append(f"! no living node takes {place.title}, so that is only in the backup")
        elif node == orders.local:
            placings.append(Placing(node, str(path), place))
        else:
            root = STAGING / project
            orders.reach(node).ask(node_files.close_folder, root)
            run_rsync(str(path), str(root), f"own.{number}", node, orders, "--sparse", "--delete")
            orders.reach(node, LONGEST).ask(node_files.flush_file_system, str(root))
            placings.append(Placing(node, f"{root}/own.{number}", place))
    return placings, lines


def place_restored(project: str, placings: Sequence[Placing], orders: Orders) -> list[str]:
    """Put that data in its place, while the services that stay on a node or run on each are stopped. Return what a user has to know."""
    cluster = orders.read()
    mounts = {(place.container, place.target): place.source for place in list_written(project, cluster)}
    names = {f"{project}.{placing.place.container}" for placing in placings}
    services = [path for path in list_imported(project, cluster) if names & {one.name for one in list_containers(cluster.object(path))}]
    lines: list[str] = []
    orders.for_each(Orders.stop, services, "stopping")
    for placing in placings:
        place = placing.place
        source = mounts.get((place.container, place.target), "") if place.node else place.source
        peer = orders.reach(placing.node, LONGEST)
        if source:
            lines += (f"{placing.node} keeps {old}" for old in peer.ask(place_folder, Path(placing.staged), source))
        else:
            lines.append(f"! the project has no place for {place.title}, so that is only in the backup")
        peer.ask(node_files.remove_trees, [placing.staged])
    orders.for_each(Orders.start, services, "starting")
    return lines


@answerable
def place_folder(host: Host, staged: Path, source: str) -> list[str]:
    """Move a restored folder to a path or into a volume of this node, and return the new names of what was there."""
    placing = returning.Placing(Orders(LONGEST, lambda line: None, host))
    placing.place_folder(staged, source)
    return placing.kept
