"""Finds the nodes on which agent 2.1 encrypts its heartbeats in plain Python, as it does without PyCryptodome (core/comm.py).

That takes about 500 times as long. When a node returns, each heartbeat has a whole status.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Tuple

from osvc_ha.cluster.agent_words import DAEMON_PIDS
from osvc_ha.host import Host
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.ssh import ssh_to
from osvc_ha.planner.errors import HaError

# The compiled module of PyCryptodome, or of PyCrypto.
COMPILED_AES = re.compile(r"/Cipher/_(raw_aes|AES)")
SECONDS = 15.0


def find_slow_encryption(local: str, nodes: Iterable[str], host: Host) -> Tuple[str, ...]:
    """Return the nodes whose running daemon has no compiled AES. A node that ssh does not reach is left out.

    What the daemon has loaded counts, because it loads a new package only at its next start.
    """
    # A shell's line, because a peer may have an older osvc_ha.
    line = "; ".join(f'cat "/proc/$(cat {file})/maps"' for file in DAEMON_PIDS)

    def is_slow(node: str) -> bool:
        shell = ("sh", "-c") if node == local else ssh_to(node)
        try:
            loaded = host.run([*shell, line], SECONDS).out
        except HaError:
            return False
        return "python" in loaded and not COMPILED_AES.search(loaded)

    return tuple(node for node, slow in of_each(is_slow, sorted(nodes)).items() if slow)
