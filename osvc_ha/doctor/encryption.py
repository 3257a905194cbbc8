"""Finds out whether agent 2.1 encrypts its heartbeats in plain Python, as it does without PyCryptodome (core/comm.py).

That takes about 500 times as long. When a node returns, each heartbeat has a whole status, and the daemons fall behind.
"""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path

from osvc_ha.cluster.agent_words import DAEMON_PIDS
from osvc_ha.host import Host
from osvc_ha.planner.errors import ObserveError

# The compiled module of PyCryptodome, or of PyCrypto.
COMPILED_AES = re.compile(r"/Cipher/_(raw_aes|AES)")


def has_slow_encryption(host: Host) -> bool:
    """Tell whether the running daemon is a Python without a compiled AES. It loads a new package only at its next start."""
    for file in DAEMON_PIDS:
        with suppress(ObserveError, ValueError):
            if loaded := host.read(Path(f"/proc/{int(host.read(Path(file)) or '')}/maps"), lossy=True):
                return "python" in loaded and not COMPILED_AES.search(loaded)
    return False
