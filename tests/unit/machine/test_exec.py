"""A process that replaces its program has no command line for a moment. HAProxy's master does that after each start and reload."""

import os
import subprocess

from osvc_ha.machine.processes import command_line, confirm
from tests.support.nodes.signals import started

AGAIN = 'exec sh -c "$0" "$0"'


def test_a_process_is_not_taken_for_dead_during_an_exec(host):
    """A start would fail, or a follower would begin a second HAProxy."""
    with started(["sh", "-c", AGAIN, AGAIN]) as process:
        assert {confirm(process.pid, lambda one: AGAIN in one.argv, host) for _ in range(20_000)} == {process.pid}


def test_a_process_that_has_ended_is_not_waited_for(host, monkeypatch):
    """A zombie has no command line either."""
    with subprocess.Popen(["true"]) as process:
        os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
        rests = []
        monkeypatch.setattr(host, "sleep", rests.append)
        assert (command_line(process.pid, host), rests) == ((), [])
