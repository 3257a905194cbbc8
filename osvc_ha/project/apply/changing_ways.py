"""Prepares the folders that an update gives another way. Their next start takes the data along, and then has little left to copy."""

from __future__ import annotations

from osvc_ha.admin.operations.folders import way_of
from osvc_ha.admin.operations.obstacles import FOLDERS, ROOM, find_mirror_obstacles
from osvc_ha.agents.orders import Orders
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.cluster.conventions import MIRROR, SNAPSHOTS, locate_folder
from osvc_ha.host import Host
from osvc_ha.machine import node_files
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.plugins.copies import load_copies

from .deploying import Deployment


def list_new_ways(deployment: Deployment) -> dict[str, str]:
    """Map each service whose folder changes its way to the new one."""
    old = {path: way_of(service.config) for path, service in deployment.earlier.items()}
    groups = deployment.result.groups
    return {group.path: group.way for group in groups if group.way and old.get(group.path) not in (None, "", group.way)}


def find_way_obstacles(ways: dict[str, str], orders: Orders) -> list[str]:
    """Return what would fail the start of these services, when their old way has been stopped."""
    cluster = orders.read()
    down = [node for node in cluster.nodes if node not in cluster.alive()]
    if ways and down:
        return [f"every node has to take part in a folder's new way, and {', '.join(down)} is down; bring it back"]
    return find_mirror_obstacles(orders) if MIRROR in ways.values() else []


def copy_for_new_ways(ways: dict[str, str], orders: Orders) -> None:
    """Copy the files of each service that runs."""
    for path, way in ways.items():
        for node in orders.read().object(path).placed()[:1]:
            orders.say(f"{path}: copying its files on {node} for its new way, {way}")
            orders.reach(node, LONGEST).ask(copy_for_way, path, way)


@answerable
def copy_for_way(host: Host, path: str, way: str) -> None:
    """Do that on the node of one service. Snapshots begin from a plain copy, so they need the room twice."""
    size = sum(node_files.measure_trees(host, [f"{locate_folder(path)}/data/"]).values())
    needed = ROOM * size * (2 if way == SNAPSHOTS else 1)
    free = node_files.read_free_bytes(host, FOLDERS)
    if needed > free:
        raise UnsafePlan(f"it has {free >> 20} MB free in {FOLDERS}, and the files of {path} need {needed / 2**20:.0f} MB more; make room")
    load_copies().prepare_method(path, way, Source(None, "", host).read(), host)
