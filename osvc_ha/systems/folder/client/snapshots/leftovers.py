"""What no snapshot has carried to the standbys: a container's own subvolumes, and the last writes before a power cut."""

from __future__ import annotations

import os
import stat
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.lazy_log import LazyLog
from osvc_ha.machine.untrusted import stat_entry, walk_entries
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.folder.client.disk import name_aside
from osvc_ha.systems.folder.client.link import LONGEST
from osvc_ha.systems.folder.client.names import SHOWN

from . import btrfs

LOG = LazyLog("osvc_ha.folder")


def warn_of_nested(live: Path, service: str) -> str:
    """Return a warning if the folder has a subvolume; "" otherwise."""
    if not (names := btrfs.list_nested(live)):
        return ""
    return f"{min(names)[:SHOWN]!r} is a subvolume, so no standby has its files; restart {service}, which makes it a directory"


def flatten_nested(live: Path, aside: Path, host: Host) -> None:
    """Replace each subvolume by a directory with the same files. No container runs. An interruption leaves the subvolume in ``aside``."""
    try:
        while names := btrfs.list_nested(live):
            for nested in (live / name for name in names):
                plain = nested.with_name(f".osvc_ha-{os.urandom(4).hex()}")
                kept = aside / name_aside()
                # Without the setgid bit of its parent, which cp would pass on.
                plain.mkdir()
                plain.chmod(0o700)
                if (done := host.run(["cp", "--archive", "--reflink=auto", f"{nested}/.", str(plain)], LONGEST)).code:
                    host.remove_tree(plain)
                    raise ApplyError(done.words)
                btrfs.sync_all(live)
                btrfs.make_writable(nested)
                nested.rename(kept)
                plain.rename(nested)
                btrfs.delete_subvolume(kept)
    except (OSError, ApplyError) as error:
        LOG.warning("a subvolume in %s is not sent, and stays on this node: %r", live, str(error))


def list_changes(live: Path, base: Path | None) -> str:
    """Return a line for each file that differs from an earlier snapshot of the same subvolume. A container has chosen the names."""
    lines = []
    for name, now in walk_entries(live):
        if not base or not (before := stat_entry(base, name)):
            lines.append(f"new {name!r}")
        elif not stat.S_ISDIR(now.st_mode) and (now.st_ino, now.st_ctime_ns) != (before.st_ino, before.st_ctime_ns):
            lines.append(f"changed {name!r}")
    lines += (f"removed {name!r}" for name, _ in (walk_entries(base) if base else ()) if not stat_entry(live, name))
    return "".join(f"{line}\n" for line in sorted(lines))
