"""Hands a mirror to this node's sender, and stops it."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.systems.folder.client.process import become_standby
from osvc_ha.systems.folder.client.shared_sender import SharedSender
from osvc_ha.systems.folder.config import FINISH, Config
from osvc_ha.systems.folder.state import Desired

from . import file_system
from .disk import MirrorDisk

SENDER = SharedSender("mirrors", file_system.SENDER, Path("/run/osvc_ha/mirrors"))
# In runtime_dir: the stage that a start wants the sender to record.
STAGE = "stage"
# How long a stop lets writes wait for a majority.
SUSPENDED_SECONDS = 8.0
DEMOTE_SECONDS = 10.0


def open_disk(config: Config, host: Host) -> MirrorDisk:
    """Return this node's half."""
    return MirrorDisk(config, host)


def find_senders(config: Config, host: Host) -> dict[str, int]:
    """Return the other nodes, if the sender has this folder."""
    return SENDER.find_standbys(config, host)


def send(desired: Desired, host: Host) -> None:
    """Have the sender begin anew with this folder."""
    SENDER.take_back(desired.config, host)
    SENDER.hand_over(desired, host)


def finish(desired: Desired, host: Host) -> None:
    """Stop. The partner has every write already."""
    with suppress(HaError):
        host.replace(desired.config.runtime(FINISH), "")
    deactivate(desired.config, host)


def deactivate(config: Config, host: Host) -> None:
    """Unmount the folder, and give up the Primary role. The sender stays until then, because the last writes may lose their partner."""
    disk = MirrorDisk(config, host)
    resource = disk.resource
    was_primary = resource.read_state().role == "Primary"
    if was_primary:
        with _limiting_wait(disk, host):
            disk.file_system.unmount(config.final_timeout)
            _demote(disk, host)
    SENDER.take_back(config, host)
    for file in (resource.permit, config.runtime(STAGE)):
        host.remove(file)
    if was_primary and resource.read_state().disk in ("", "Diskless"):
        disk.detach()
    become_standby(disk, host)


def _demote(disk: MirrorDisk, host: Host) -> None:
    """The kernel may hold the device for a moment after the unmount."""

    def try_demoting() -> bool:
        with suppress(HaError):
            disk.resource.demote()
            return True
        return False

    if not host.wait(try_demoting, DEMOTE_SECONDS, 0.2):
        disk.resource.demote()


@contextmanager
def _limiting_wait(disk: MirrorDisk, host: Host) -> Iterator[None]:
    """Without a majority, the writes of an unmount would wait for ever."""
    ended = threading.Event()

    def watch_writes() -> None:
        flowed = host.monotonic()
        while not ended.wait(0.2):
            if not disk.resource.read_state().is_suspended:
                flowed = host.monotonic()
            elif host.monotonic() - flowed > SUSPENDED_SECONDS:
                with suppress(HaError), disk.opened():
                    disk.fail_writes()

    watcher = threading.Thread(target=watch_writes, daemon=True)
    watcher.start()
    try:
        yield
    finally:
        ended.set()
        watcher.join()
