"""Runs osvc-ha on another node."""

from __future__ import annotations

import shlex
import subprocess
from collections.abc import Sequence
from typing import List

from osvc_ha import PROGRAM
from osvc_ha.machine.ssh import SSH_FAILED, ssh_to
from osvc_ha.planner.errors import ObserveError

# The hidden command that does one node's part of a verb.
PART = "project-part"


def spell_command(node: str, local: str, words: Sequence[str]) -> List[str]:
    """Return the command line that runs osvc-ha with these words on a node."""
    return [PROGRAM, *words] if node == local else [*ssh_to(node), shlex.join((PROGRAM, *words))]


def pass_command(node: str, words: Sequence[str]) -> int:
    """Run a command on another node with our streams, and return its exit code."""
    code = subprocess.run(spell_command(node, "", words), check=False).returncode
    if code == SSH_FAILED or code < 0:
        raise ObserveError(f"{node}: the connection has failed, so the command's result is unknown; see `osvc-ha status`")
    return code
