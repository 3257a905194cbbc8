"""An action of the agent outlives the command that has ordered it."""

import os
import subprocess
import sys

import pytest

from osvc_ha.agents.om_commands import act_on_instance
from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from osvc_ha.planner.errors import ApplyError

CALLER = """
from osvc_ha.agents.om_commands import act_on_instance
from osvc_ha.host import Host
act_on_instance("shop/svc/web", "start_instance", "3", Host())
"""


@pytest.fixture
def write_om(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")

    def write(script):
        (tmp_path / "om").write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / "om").chmod(0o755)

    return write


def test_an_action_prints_and_ends_after_its_caller_is_killed(write_om, tmp_path):
    """Otherwise the agent calls the instance starting for good."""
    write_om(f"kill -KILL $PPID; while kill -0 $PPID 2>/dev/null; do sleep 0.05; done; echo one; echo two >&2; touch {tmp_path}/ended")
    assert subprocess.run([sys.executable, "-c", CALLER], check=False).returncode == -9
    wait_until("the end of the action", (tmp_path / "ended").exists, 10)


def test_a_failed_action_has_the_agents_reason(write_om):
    """The error names the command too."""
    write_om("echo 'no such image' >&2; exit 1")
    with pytest.raises(ApplyError, match="om shop/svc/web instance start: .*no such image"):
        act_on_instance("shop/svc/web", "start_instance", "3", Host())
