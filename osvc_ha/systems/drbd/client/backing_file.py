"""A file as the backing device, through a loop device. The loop driver passes each flush on to the file."""

from __future__ import annotations

import os
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.accounts import own_folder
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.planner.values import bytes_of
from osvc_ha.systems.drbd.config import Config
from osvc_ha.systems.drbd.state import BackingFile

SECONDS = 90.0


def observe(config: Config, host: Host) -> BackingFile:
    """Return what the loop device shows, by the name in the keyword if it is that file."""
    shown = (host.read(Path("/sys/block", Path(config.disk).name, "loop/backing_file"), lossy=True) or "").strip()
    return BackingFile(os.path.exists(config.disk_file), config.disk_file if shown == os.path.realpath(config.disk_file) else shown)


def allocate(config: Config, step: Step, host: Host) -> None:
    """Reserve all of its blocks, so that a full disk cannot fail a write later."""
    draft = Path(f"{config.disk_file}.new")
    own_folder(draft.parent, "", 0o711)
    host.replace(draft, "", 0o600)
    try:
        _run(host, "fallocate", "--posix", "--length", config.size, str(draft))
        if draft.stat().st_size < bytes_of(config.size):
            raise ApplyError(f"{draft.parent} has no room for size={config.size}; choose a smaller one")
        host.move(draft, Path(config.disk_file))
    finally:
        host.remove(draft)


def attach(config: Config, step: Step, host: Host) -> None:
    """Set up the loop device."""
    if not os.path.exists("/dev/loop-control"):
        _run(host, "modprobe", "loop")
    _run(host, "losetup", config.disk, config.disk_file)


def detach(config: Config, step: Step, host: Host) -> None:
    """Free the loop device. The file stays."""
    _run(host, "losetup", "--detach", config.disk)
    host.wait(lambda: not observe(config, host).attached, 5.0)


def _run(host: Host, *argv: str) -> None:
    done = host.run(argv, SECONDS)
    if done.code:
        raise ApplyError(done.words)
