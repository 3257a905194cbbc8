"""How root reaches another node."""

from __future__ import annotations

import os
import pwd
from typing import Tuple

OPTIONS = ("-o", "BatchMode=yes", "-o", "ConnectTimeout=5", "-o", "ServerAliveInterval=5")
# `om cluster ssh trust` of agent 3 makes the first. A key that is named replaces ssh's usual ones, so these are named too.
KEYS = ("opensvc", "id_ed25519", "id_ecdsa", "id_rsa")
# The exit code of ssh itself.
SSH_FAILED = 255


def find_key_options() -> Tuple[str, ...]:
    """Return the options without which ssh would not use the agent's key."""
    # As ssh itself does. A sender or a hook has another $HOME, or none.
    home = pwd.getpwuid(os.geteuid()).pw_dir
    files = [file for name in KEYS if os.path.exists(file := f"{home}/.ssh/{name}")]
    return tuple(word for file in files for word in ("-i", file)) if files and files[0].endswith(KEYS[0]) else ()


def ssh_to(node: str, *options: str) -> Tuple[str, ...]:
    """Return the words before a remote command. ssh asks no question."""
    return ("ssh", *OPTIONS, *find_key_options(), *options, node)
