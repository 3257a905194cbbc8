"""Network interfaces by netlink, beside what `ip` has made."""

import subprocess
import sys

import pytest

from tests.support.nodes import namespaces

SCRIPT = """ip link add bridge0 type bridge; ip link add cable type veth peer name peer0
ip link set cable master bridge0 alias 10.213.7.0/24
"$0" -c 'from osvc_ha.machine.interfaces import *
for name in "cable", "peer0", "missing": print(read_interface(name))'"""


@pytest.mark.skipif(bool(namespaces.why_not()), reason=namespaces.why_not())
def test_an_interface_has_its_bridge_and_its_alias():
    """The answer is about the caller's own namespace, where /sys would show the machine's."""
    done = subprocess.run(["unshare", "--net", "sh", "-ec", SCRIPT, sys.executable], capture_output=True, text=True, check=True)
    assert done.stdout.splitlines() == ["Interface(master='bridge0', alias='10.213.7.0/24')", "Interface(master='', alias='')", "None"]
