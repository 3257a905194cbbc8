"""Turns a mirror into a plain directory on this node, from which the first start of another method takes the files."""

from __future__ import annotations

from dataclasses import replace

from osvc_ha.cluster.conventions import MIRROR
from osvc_ha.host import Host
from osvc_ha.machine.durable import sync_folder
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.systems.folder.client.poll import Poll, open_poll
from osvc_ha.systems.folder.plan.mirror import find_newest
from osvc_ha.systems.folder.state import LEFT, MADE, Desired, Record

from . import process
from .disk import MirrorDisk
from .programs import copy_tree
from .starting import start_mirror

PLAIN = "plain"


def copy_out(disk: MirrorDisk, is_in_use: bool, host: Host) -> None:
    """Copy the files of the mounted mirror to a directory beside it."""
    plain = disk.config.data.with_name(PLAIN)
    plain.mkdir(exist_ok=True)
    copy_tree(disk.file_system.live, plain, is_in_use, host)


def leave_mirror(wanted: Desired, host: Host) -> None:
    """Each step may be repeated. This node forgets the mirror last, so its next start goes on where this one has ended."""
    desired = replace(wanted, config=replace(wanted.config, method=MIRROR))
    disk = MirrorDisk(desired.config, host)
    with open_poll(desired, host) as poll:
        is_made = find_newest(_ask_all(poll, desired)).stage == MADE
    if is_made:
        _take_files(desired, disk, host)
    with open_poll(desired, host) as poll:
        term, _ = poll.begin_term(_ask_all(poll, desired))
        with disk.opened() as record:
            disk.write(record._replace(pairing=record.pairing._replace(term=term, serial=0, stage=LEFT)))
        for link in poll.links.values():
            link.ask("abandon", term=term)
    with disk.opened():
        disk.abandon()


def _ask_all(poll: Poll, desired: Desired) -> dict[str, Record]:
    records = poll.ask("show")
    if unheard := [poll.errors.get(node, f"{node} is down") for node in desired.peers if node not in records]:
        raise UnsafePlan(f"every node has to give up the mirror ({'; '.join(unheard)}); bring it back, or set method=mirror again")
    return records


def _take_files(desired: Desired, disk: MirrorDisk, host: Host) -> None:
    data = desired.config.data
    start_mirror(desired, host)
    try:
        copy_out(disk, False, host)
    finally:
        process.finish(desired, Host())
    data.unlink()
    data.with_name(PLAIN).rename(data)
    sync_folder(data.parent)
