"""How root reaches another node."""

from __future__ import annotations

import os
from typing import Tuple

OPTIONS = ("-o", "BatchMode=yes", "-o", "ConnectTimeout=5", "-o", "ServerAliveInterval=5")
# `om cluster ssh trust` of agent 3 makes the first. A key that is named replaces ssh's usual ones, so these are named too.
KEYS = ("opensvc", "id_ed25519", "id_ecdsa", "id_rsa")


def ssh_to(node: str, *options: str) -> Tuple[str, ...]:
    """Return the words before a remote command. ssh asks no question."""
    files = [file for name in KEYS if os.path.exists(file := os.path.expanduser(f"~/.ssh/{name}"))]
    keys = [word for file in files for word in ("-i", file)] if files and files[0].endswith(KEYS[0]) else []
    return ("ssh", *OPTIONS, *keys, *options, node)
