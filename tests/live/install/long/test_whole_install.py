"""`osvc-ha install` on a node where a release runs Redis, HAProxy and a follower."""

import itertools
import shlex
import sys

import pytest

from osvc_ha import PROGRAM
from osvc_ha.lab.processes import wait_until
from tests.support.inputs.released import PREVIOUS_RELEASE, RELEASES
from tests.support.nodes import namespaces
from tests.support.nodes.released_node import CLI, SHOP, label_port

pytestmark = [pytest.mark.timeout(400), pytest.mark.skipif(bool(namespaces.why_not()), reason=namespaces.why_not())]
KEYWORDS = {
    "redis": "OSVC_HA_GROUP=shop OSVC_HA_PORT=7379 OSVC_HA_SENTINEL_PORT=7380 OSVC_HA_DIRECTORY=/var/lib/osvc_ha/redis/shop",
    "haproxy": "OSVC_HA_CONFIG_FILE=/root/shop.cfg OSVC_HA_RUNTIME_DIR=/run/shop",
    "follow": "OSVC_HA_KEYWORDS='haproxy.config_file=/root/shop.cfg haproxy.runtime_dir=/run/shop'",
}
KILLED = 137
# Dies after the number of written files and sent signals that its argument gives.
INTERRUPTED_INSTALL = f"""
import os, sys
from osvc_ha.cli import main
from osvc_ha.host import Host
left = int(sys.argv.pop())
def counting(method):
    def call(*given, **named):
        global left
        method(*given, **named)
        left -= 1
        if not left:
            os._exit({KILLED})
    return call
Host.replace = counting(Host.replace)
Host.kill = counting(Host.kill)
sys.argv.append("install")
main()
"""


def assert_serving(node, port):
    """Today's drivers find each resource up, and Redis has the key."""
    for system, keywords in KEYWORDS.items():
        done = node.call(system, "status", keywords)
        assert done.code in (0, 2), (system, done)
    assert node.sh(f"redis-cli -h {node.machines.addresses['n1']} -p 7379 get kept") == "yes"
    wait_until(f"port {port}", lambda: f":{port} " in node.sh("ss -ltn"), 60, 0.1)


@pytest.mark.parametrize("release", RELEASES)
def test_an_install_that_is_killed_again_and_again_loses_nothing(node, release):
    """Each run gets one step further than the last. No server restarts for it, and today's restart finds the data."""
    node.install_release(release)
    node.declare(label_port(7001))
    if release == PREVIOUS_RELEASE:
        node.sh(f"setsid {PROGRAM} node >/root/old-node.log 2>&1 </dev/null &")
        wait_until("its node process", lambda: "has begun" in node.run("cat /root/old-node.log").out, 60, 0.1)
    node.sh(f"OPENSVC_NAME={SHOP} OPENSVC_RID=app#1 {KEYWORDS['redis']} {PROGRAM} resource redis provision")
    for system, keywords in KEYWORDS.items():
        node.start_by_release(system, keywords)
    node.sh(f"redis-cli -h {node.machines.addresses['n1']} -p 7379 set kept yes")
    servers = node.sh("pgrep 'redis-'; pgrep -o haproxy")
    assert_serving(node, 7001)
    # With an agent the install does this.
    node.sh(
        "test ! -e /run/osvc_ha/node/node.pid || { kill $(cat /run/osvc_ha/node/node.pid); flock /run/osvc_ha/node/running.lock true; }"
    )
    node.begin_node_process()

    assert ("migrate process" in node.run(f"{CLI} install --dry-run").out) == (release != PREVIOUS_RELEASE)
    for steps in itertools.count(1):
        done = node.run(shlex.join([sys.executable, "-c", INTERRUPTED_INSTALL, str(steps)]))
        if done.code != KILLED:
            break
        assert node.call("follow", "status", KEYWORDS["follow"]).code in (0, 2)
    assert done.code == 0 and steps > 2, done
    assert "nothing to do" in node.sh(f"{CLI} install --dry-run")

    node.declare(label_port(7002))
    assert_serving(node, 7002)
    assert node.sh("pgrep 'redis-'; pgrep -o haproxy") == servers
    assert node.run("pgrep -f 'osvc-ha[ ]watch'").code == 1
    for verb in ("stop", "start"):
        done = node.call("redis", verb, KEYWORDS["redis"])
        assert done.code == 0, done
    assert_serving(node, 7002)
