"""What a node finds when the status asks it, with a real firewall in a namespace of the test's own."""

import shutil
import subprocess
import sys

import pytest

from tests.support.nodes import namespaces

pytestmark = pytest.mark.skipif(bool(namespaces.why_not()), reason=namespaces.why_not())
# This process stands for the engine: only its arguments are read.
RULES = """
import os, subprocess, sys
from pathlib import Path
from osvc_ha.host import Host
from osvc_ha.agents.sources import engine_rules
engine_rules.PID_FILE = Path("docker.pid").absolute()
engine_rules.SETTINGS = Path("daemon.json").absolute()
for line in sys.stdin:
    subprocess.run(line, shell=True, check=True)
    print(engine_rules.has_lost_rules(Host()))
"""
MAKE_RULES = "iptables -t nat -N DOCKER; iptables -t nat -A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER"
MAKE_FILTER = "iptables -N DOCKER; iptables -A FORWARD -j DOCKER"


@pytest.mark.skipif(not shutil.which("iptables"), reason="iptables is not installed")
def test_flushed_rules_are_missed_only_by_an_engine_that_runs_and_makes_them(tmp_path):
    """`iptables = false` is its owner's choice."""
    steps = {
        "true": "False",
        f"echo $PPID >docker.pid; {MAKE_RULES}; {MAKE_FILTER}": "False",
        "iptables -F": "True",
        "iptables -A FORWARD -j DOCKER": "False",
        "iptables -t nat -F": "True",
        """echo '{"iptables": false}' >daemon.json""": "False",
    }
    argv = ["unshare", "--net", sys.executable, "-c", RULES]
    done = subprocess.run(argv, input="\n".join(steps), cwd=tmp_path, capture_output=True, text=True, check=True)
    assert done.stdout.split() == list(steps.values())
