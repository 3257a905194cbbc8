"""The schedules of `make soak-stores` that once failed, and the end of a node process."""

import subprocess
import sys
from pathlib import Path

import pytest

RUN = Path(__file__).parents[1] / "soak" / "stores" / "run.py"
FOUND = ["kill:redis:0 partition:patroni:8 follower:redis:0"]


@pytest.mark.only_on("3")
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("faults", FOUND)
def test_a_short_schedule_breaks_nothing(faults, agent, bench, monkeypatch):
    """The databases handle these faults without the agent."""
    monkeypatch.delenv("OSVC2_AGENT", raising=False)
    bench.clear()
    subprocess.run([sys.executable, RUN, *faults.split()], check=True)
