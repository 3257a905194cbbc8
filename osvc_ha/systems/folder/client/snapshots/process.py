"""Hands a folder to this node's sender of snapshots, and takes it back."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import ExitStack, closing
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.lazy_log import LazyLog
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.systems.folder.client.link import Link
from osvc_ha.systems.folder.client.process import LACKING, become_standby
from osvc_ha.systems.folder.client.shared_sender import SharedSender, read_peers
from osvc_ha.systems.folder.config import FINISH, Config
from osvc_ha.systems.folder.state import Copy, Desired

from .disk import SnapshotDisk
from .pausing import resume_writers
from .stream import Stream

LOG = LazyLog("osvc_ha.folder")
SENDER = SharedSender("snapshots", f"{__package__}.sender", Path("/run/osvc_ha/snapshots"))


def open_disk(config: Config, host: Host) -> SnapshotDisk:
    """Return this node's snapshots."""
    return SnapshotDisk(config, host)


def find_senders(config: Config, host: Host) -> dict[str, int]:
    """Return the standbys, if the sender has this folder."""
    return SENDER.find_standbys(config, host)


def send(desired: Desired, host: Host) -> None:
    """Have the sender begin anew with this folder."""
    _take_back(desired.config, host)
    SENDER.hand_over(desired, host)


def _take_back(config: Config, host: Host) -> None:
    try:
        SENDER.take_back(config, host)
    finally:
        resume_writers(config, host)


def finish(desired: Desired, host: Host) -> None:
    """Send the last snapshot. Without it the stop still succeeds, because the next start fetches this node's data."""
    config = desired.config
    disk = SnapshotDisk(desired.config, host)
    nodes = desired.alive if desired.peers else read_peers(config, host)
    try:
        host.replace(config.runtime(FINISH), "")
        with ExitStack() as stack:
            links = {node: stack.enter_context(closing(Link(node, config, host, "-C"))) for node in nodes}
            _take_back(config, host)
            with disk.opened() as record:
                if record.copy is None:
                    raise ApplyError(f"{config.data} was removed")
                disk.seal(record.copy)
            for node, why in _send_last(links, disk, record.copy, host).items():
                LOG.warning(LACKING, node, why)
    except ApplyError as error:
        LOG.warning("the last changes are not sent: %s", error)
    deactivate(config, host)


def _send_last(links: Mapping[str, Link], disk: SnapshotDisk, copy: Copy, host: Host) -> dict[str, str]:
    """Return the error of each node that lacks it. The service waits for a full stream only if no node has taken an incremental one."""
    give_up = host.monotonic() + disk.config.final_timeout

    def try_nodes(may_be_full: bool) -> dict[str, str]:
        def try_node(node: str) -> str:
            try:
                Stream(links[node], disk, copy.term, seconds=give_up - host.monotonic()).send_once(copy, 0.0, may_be_full)
            except (HaError, OSError) as error:
                return "final_timeout has passed" if host.monotonic() > give_up else str(error).removeprefix(f"{node}: ")
            return ""

        return {node: why for node, why in of_each(try_node, links).items() if why}

    errors = try_nodes(False)
    return try_nodes(True) if len(errors) == len(links) else errors


def deactivate(config: Config, host: Host) -> None:
    """Stop sending, and take snapshots from other nodes again."""
    _take_back(config, host)
    become_standby(SnapshotDisk(config, host), host)
