"""Keeps a store's data at its purge, where no later service of the same name starts from it."""

from __future__ import annotations

import os
import time
from pathlib import Path

from osvc_ha.cluster.conventions import PURGED
from osvc_ha.host import Host


def set_data_aside(data: Path, host: Host) -> None:
    """Move a folder into ``purged`` beside it, which only root may enter. Its server has ended."""
    purged = data.with_name(PURGED)
    # The server's account may have owned the folder above, and so may have made this entry.
    if os.path.lexists(purged) and (purged.is_symlink() or purged.stat().st_uid != os.geteuid()):
        host.move(purged, purged.with_name(f"{PURGED}-{os.urandom(3).hex()}"))
    host.make_directory(purged, 0o700)
    moment = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(host.now()))
    host.move(data, purged / f"{moment}-{os.urandom(2).hex()}")
