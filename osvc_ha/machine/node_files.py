"""What one node asks another about its files, or has it do with them."""

from __future__ import annotations

import hashlib
from pathlib import Path
from typing import Optional

from osvc_ha.host import Host
from osvc_ha.machine.peers import answerable


@answerable
def hash_file(host: Host, file: Path) -> Optional[str]:
    """Return the SHA-256 of a small file; None if there is none."""
    try:
        return hashlib.sha256(file.read_bytes()).hexdigest()
    except FileNotFoundError:
        return None
