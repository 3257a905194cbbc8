"""Checks the room for the folders of which each node gets a copy."""

from __future__ import annotations

import os
from collections.abc import Iterator

from osvc_ha.admin.operations.obstacles import ROOM
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.conventions import locate_carried
from osvc_ha.machine import node_files
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.project.translate.services import Import


def find_lacking_room(result: Import, orders: Orders) -> Iterator[str]:
    """Yield a sentence for each node whose disk would not take the first copies."""
    groups = [group for group in result.groups if group.carried and not os.path.exists(locate_carried(group.path))]
    sources: list[str] = [source for group in groups for source in group.carried if os.path.exists(source)]
    # Each node also keeps the revision's own copy.
    needed = 2 * ROOM * sum(int(orders.run(["du", "-sxB1", source], seconds=LONGEST).split()[0]) for source in sources)
    for node in orders.read().alive() if sources else ():
        if (free := orders.reach(node).ask(node_files.read_free_bytes, locate_carried(groups[0].path))) < needed:
            remedy = "make room, or move the largest one out of the project's directory"
            yield f"{node} has {free >> 20} MB free, and its copies of {', '.join(sources)} need {needed / 2**20:.1f} MB; {remedy}"
