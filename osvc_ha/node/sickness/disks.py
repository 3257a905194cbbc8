"""Finds and measures the disks on which the agent, the engines and the stores write."""

from __future__ import annotations

import errno
import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from osvc_ha.agents.siblings import list_resources
from osvc_ha.agents.sources.engine_rules import locate_engine_files
from osvc_ha.cluster.our_resources import read_config
from osvc_ha.cluster.sickness import Disk, Fault, judge_disk
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.registry import find_systems, load_system

ALWAYS = (Path("/var/lib/osvc_ha"), Path("/var/lib/opensvc"), Path("/run/osvc_ha"))


def list_directories(cluster: Cluster, host: Host) -> list[Path]:
    """Return the directories that this node's services need. A failover service's own volume would move with it, so it is left out."""
    found = [*ALWAYS, locate_engine_files(host)]
    stores = set(find_systems("backup"))
    for service in cluster.objects_here().values():
        for name in stores.intersection(list_resources(service.config).values()) if service.topology == "flex" else ():
            # The resource's own status names a wrong keyword.
            with suppress(HaError):
                found.append(Path(read_config(load_system(name), service).directory))
    return found


def find_disk_faults(directories: Iterable[Path], strictly: bool) -> list[Fault]:
    """Return what is wrong with the disks of these directories. One that does not exist is left out."""
    by_device: dict[int, Path] = {}
    for directory in directories:
        with suppress(OSError):
            by_device.setdefault(directory.stat().st_dev, directory)
    faults = []
    for directory in by_device.values():
        with suppress(OSError):
            faults.append(judge_disk(measure_disk(directory), strictly))
    return list(filter(None, faults))


def measure_disk(directory: Path) -> Disk:
    """Return the disk of a directory."""
    found = os.statvfs(directory)
    real = directory.resolve()
    point = next(place for place in (real, *real.parents) if os.path.ismount(place))
    is_read_only = bool(found.f_flag & os.ST_RDONLY) or _refuses_files(directory)
    return Disk(str(point), found.f_blocks * found.f_frsize, found.f_bavail * found.f_frsize, found.f_files, found.f_favail, is_read_only)


def _refuses_files(directory: Path) -> bool:
    """After an error, ext4 and XFS refuse each write, while their flags still say that they are writable."""
    try:
        os.close(os.open(directory, os.O_TMPFILE | os.O_WRONLY, 0o600))
    except OSError as error:
        return error.errno in (errno.EROFS, errno.EIO)
    return False
