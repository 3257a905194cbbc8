"""Finds the nodes on which agent 2.1 encrypts its heartbeats in plain Python, as it does without PyCryptodome (core/comm.py).

That takes about 500 times as long. When a node returns, each heartbeat has a whole status.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path

from osvc_ha.cluster.agent_words import DAEMON_PIDS
from osvc_ha.host import Host
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import Peer, answerable
from osvc_ha.planner.errors import HaError

# The compiled module of PyCryptodome, or of PyCrypto.
COMPILED_AES = re.compile(r"/Cipher/_(raw_aes|AES)")
SECONDS = 15.0


def find_slow_encryption(local: str, nodes: Iterable[str], host: Host) -> tuple[str, ...]:
    """Return the nodes whose running daemon has no compiled AES. A node that does not answer is left out.

    What the daemon has loaded counts, because it loads a new package only at its next start.
    """

    def is_slow(node: str) -> bool:
        try:
            return Peer(node, node == local, host, SECONDS).ask(encrypts_slowly, [Path(file) for file in DAEMON_PIDS])
        except HaError:
            return False

    return tuple(node for node, slow in of_each(is_slow, sorted(nodes)).items() if slow)


@answerable
def encrypts_slowly(host: Host, pid_files: list[Path]) -> bool:
    """Is this node's daemon a Python without compiled AES?"""
    pids = [(host.read(file) or "").strip() for file in pid_files]
    loaded = "".join(host.read(Path("/proc", pid, "maps"), lossy=True) or "" for pid in pids if pid.isdecimal())
    return "python" in loaded and not COMPILED_AES.search(loaded)
