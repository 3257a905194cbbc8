"""What an install does to a node's kernel. A lab node has stand-ins, so this machine's kernel stays as it is."""

import shlex
import sys

import pytest

from osvc_ha.admin.install.kernel import PANIC, PANIC_FILE
from tests.support.nodes import namespaces

pytestmark = pytest.mark.skipif(bool(namespaces.why_not()), reason=namespaces.why_not())
STEPS = """
import sys
from osvc_ha.admin.install.kernel import plan_steps, take_step
from osvc_ha.host import Host
for step in list(plan_steps(sys.argv[1] == "uninstall", Host())):
    take_step(step, Host())
    print(step.do)
"""


def take_steps(node, command):
    return node.sh(shlex.join([sys.executable, "-c", STEPS, command])).split()


def test_a_kernel_that_would_stay_down_reboots_after_a_panic(node):
    """Also after the next boot. An operator's own value stays."""
    ours = PANIC.read_text()
    assert take_steps(node, "install") == ["sysctl"]
    assert node.sh(f"cat {PANIC}") == "5" and node.sh(f"cat {PANIC_FILE}").endswith("\nkernel.panic = 5")
    assert PANIC.read_text() == ours
    assert take_steps(node, "uninstall") == ["remove"]
    node.sh(f"test ! -e {PANIC_FILE} && echo 60 >{PANIC}")
    assert take_steps(node, "install") == []
