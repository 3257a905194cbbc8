"""Starts a folder by its method. Data that another method has is taken over, so a change of the keyword is all that is needed."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from osvc_ha.cluster.conventions import MIRROR
from osvc_ha.host import Host
from osvc_ha.systems.folder.state import LEFT, MADE, Desired

from .activation import activate
from .saved_half import read_saved_half
lazy from .mirror import process
lazy from .mirror.disk import MirrorDisk
lazy from .mirror.leaving import copy_out, leave_mirror
lazy from .mirror.starting import start_mirror


def start_folder(desired: Desired, host: Host) -> None:
    """Raise UnsafePlan, or leave the folder active."""
    if desired.config.is_mirror:
        start_mirror(desired, host)
        return
    if read_saved_half(Path(desired.config.directory), host).pairing.stage in (MADE, LEFT):
        leave_mirror(desired, host)
    activate(desired, host)


def copy_ahead(desired: Desired, host: Host) -> None:
    """Copy the files for a new method while the service runs here, so that the next start copies only what has changed since."""
    if not desired.config.is_mirror:
        copy_out(MirrorDisk(replace(desired.config, method=MIRROR), host), True, host)
        return
    start_mirror(desired, host, is_ahead=True)
    process.finish(desired, host)
