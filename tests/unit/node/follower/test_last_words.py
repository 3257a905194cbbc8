"""A follower that dies is told to the agent by a shell that outlives it; one that ends is not."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from tests.support.nodes.signals import started

FOLLOWER = """
import sys
from osvc_ha.node.follower.last_words import heard
with heard("prod/svc/ingress"):
    print("ready", flush=True)
    sys.stdin.readline()
"""


@pytest.fixture
def follower(tmp_path):
    """A process that says when it is ready, on a machine without an agent."""
    pipe, alone = subprocess.PIPE, {**os.environ, "OSVC_ROOT_PATH": str(tmp_path)}
    with started([sys.executable, "-c", FOLLOWER], stdin=pipe, stdout=pipe, stderr=pipe, text=True, env=alone) as found:
        assert found.stdout.readline() == "ready\n"
        yield found


def test_a_death_is_told(follower):
    """Here there is no agent to tell, and the log says so."""
    follower.kill()
    assert "prod/svc/ingress: the follower has died, and the agent cannot be told: this node has no OpenSVC agent" in follower.stderr.read()


def test_a_good_end_is_not(follower):
    """The pipe of its errors closes with the shell, which has said nothing."""
    assert follower.communicate("\n", timeout=10) == ("", "")
    assert follower.returncode == 0
