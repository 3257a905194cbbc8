"""The doctor's fix for ssh between the nodes, on agent 3."""

import shlex
import sys

import pytest

from tests.support.clusters.ha_lab import HaLab

# `doctor --fix` would also change the kernel of this machine, so only this one fix is made.
FIX = """import sys
from osvc_ha.admin.doctor import examine, fixing, gather
from osvc_ha.host import Host
(fix,) = (one for one in fixing.fixes_in(examine(gather.gather(Host(), {})), True) if one.check == "ssh")
sys.exit(fixing.make(fix, Host(), print).error or 0)"""
SLOW_KEYGEN = '#!/bin/sh\ntouch /run/slowed\nsleep 6\nexec /usr/bin/ssh-keygen "$@"\n'


@pytest.mark.timeout(600)
@pytest.mark.only_on("3")
def test_root_reaches_a_node_that_takes_long_to_generate_its_key(agent, bench):
    """The agent's token for that node expires meanwhile."""
    lab = bench.take("no ssh keys", lambda: HaLab(agent))
    for node in lab.names:
        lab.shell(node, "rm -f /etc/ssh/ssh_host_*; ssh-keygen -A")
        lab.machines.start_sshd(node)
    keygen = lab.file("n2", "/usr/local/bin/ssh-keygen")
    keygen.write_text(SLOW_KEYGEN)
    keygen.chmod(0o755)
    lab.shell("n1", shlex.join([sys.executable, "-c", FIX]))
    assert lab.file("n2", "/run/slowed").exists()
    for node in lab.names:
        for peer in lab.others(node):
            assert lab.shell(node, f"ssh -o BatchMode=yes -i /root/.ssh/opensvc {peer} hostname") == f"{peer}\n"
