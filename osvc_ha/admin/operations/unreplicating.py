"""Turns a folder by snapshots into a plain directory at the same path, on the node where its service runs."""

from __future__ import annotations

import os
import time
from pathlib import Path

from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.types import Sections
from osvc_ha.machine import node_files
from osvc_ha.machine.durable import sync_folder
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import HaError, UnsafePlan
from osvc_ha.plugins.copies import load_copies

from .file_copies import DATE_SLACK, copy_changes, run_rsync
from .obstacles import ROOM
from .undoing import Undoing

PLAIN = "plain"


def refuse_without_room(directory: str, orders: Orders) -> None:
    """Raise UnsafePlan unless the disk can hold a second copy of the files."""
    needed = ROOM * sum(node_files.measure_trees(orders.host, [f"{directory}/data/"]).values())
    free = node_files.read_free_bytes(orders.host, directory)
    if needed > free:
        raise UnsafePlan(f"{orders.local} has {free >> 20} MB free in {directory}, and the files need {needed / 2**20:.0f} MB; make room")


def make_plain(path: str, directory: str, after: Sections, orders: Orders, undoing: Undoing) -> None:
    """Copy most files while the service runs, and the rest after its stop. After an error it runs on its snapshots again."""
    data = Path(directory, "data")
    before = orders.read().object(path).config
    since = time.time() - DATE_SLACK
    live = os.path.realpath(data)
    plain = data.with_name(PLAIN)
    with undoing:
        undoing.note(lambda orders: node_files.remove_trees(orders.host, [str(plain)]))
        orders.say(f"{path}: copying its files to {plain}")
        node_files.flush_file_system(orders.host, live)
        run_rsync(live, directory, PLAIN, orders.local, orders, "--sparse", "--delete", "--ignore-times")
        undoing.note(lambda orders: orders.restore(path, before, start=True))
        orders.stop(path)
        copy_changes(live, directory, PLAIN, orders.local, orders, since, "--sparse")
        node_files.flush_file_system(orders.host, directory)
        # A start by snapshots would set the directory aside, and make the link again.
        data.unlink()
        plain.rename(data)
        sync_folder(data.parent)
        orders.stop_and_configure(path, after)


def abandon_snapshots(path: str, directory: str, nodes: list[str], orders: Orders) -> list[str]:
    """Unmount the snapshots on each node, and return a sentence about what is left there."""

    def abandon(node: str) -> str:
        try:
            aside = load_copies().abandon_snapshots(path, directory, "" if node == orders.local else node, orders.host)
        except HaError as error:
            return f"! {error}; unmount and delete the snapshots in {directory} on {node} yourself"
        return f"{node} keeps its last snapshots in {directory}/aside; delete that to free its room" if aside else ""

    return [line for line in of_each(abandon, nodes).values() if line]
