"""Gives each node a copy of the project's folders that a service only reads, or that it needs on every node."""

from __future__ import annotations

import os
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from osvc_ha.admin.operations.file_copies import run_rsync
from osvc_ha.admin.operations.obstacles import ROOM
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.conventions import locate_carried
from osvc_ha.machine import node_files
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.machine.parallel import of_each
from osvc_ha.project.translate.groups import Group
from osvc_ha.project.translate.services import Import


def carry_mounts(result: Import, orders: Orders) -> None:
    """Bring each copy up to date. A container that runs sees the change."""
    for group in (group for group in result.groups if group.carried):
        orders.say(f"{group.path}: copying {', '.join(group.carried)} to each node")
        of_each(partial(_supply_node, group, orders), orders.read().alive())


def _supply_node(group: Group, orders: Orders, node: str) -> None:
    root = locate_carried(group.path)
    peer = orders.reach(node)
    written = {mount.source for container in group.containers for mount in container.mounts if mount.writable}
    # The originals may lie below a folder that only root enters.
    peer.ask(node_files.close_folder, Path(root))
    for source, name in group.carried.items():
        if os.path.exists(source):
            # A container goes on seeing the old file where one is replaced and not written in place.
            run_rsync(source, root, name, node, orders, "--inplace", "--update" if source in written else "--delete")
        else:
            peer.ask(node_files.make_folders, [f"{root}/{name}"])
    peer.ask(node_files.flush_file_system, root)


def find_lacking_room(result: Import, orders: Orders) -> Iterator[str]:
    """Yield a sentence for each node whose disk would not take the first copies."""
    groups = [group for group in result.groups if group.carried and not os.path.exists(locate_carried(group.path))]
    sources: list[str] = [source for group in groups for source in group.carried if os.path.exists(source)]
    needed = ROOM * sum(int(orders.run(["du", "-sxB1", source], seconds=LONGEST).split()[0]) for source in sources)
    for node in orders.read().alive() if sources else ():
        if (free := orders.reach(node).ask(node_files.read_free_bytes, locate_carried(groups[0].path))) < needed:
            remedy = "make room, or move the largest one out of the project's directory"
            yield f"{node} has {free >> 20} MB free, and its copies of {', '.join(sources)} need {needed / 2**20:.1f} MB; {remedy}"
