"""The migrations of a node, on what the drivers of a release have started and written there. A snapshot stands in for the agent."""

import json
import shutil

import pytest

import osvc_ha
from osvc_ha import PROGRAM
from osvc_ha.host import Host
from osvc_ha.lab.http_programs import find_traefik, why_no_traefik
from osvc_ha.lab.processes import wait_until
from tests.support.inputs.released import FIRST_RELEASE
from tests.support.nodes import containers, namespaces
from tests.support.nodes.released_node import SHOP, label_port

pytestmark = [pytest.mark.timeout(300), pytest.mark.skipif(bool(namespaces.why_not()), reason=namespaces.why_not())]
PACKAGE = osvc_ha.__path__[0]


@pytest.mark.parametrize("release", [FIRST_RELEASE, "4db54659"])
def test_a_follower_stays_up_and_goes_on_in_the_node_process(node, release):
    """A person's own follower stays, and so does another account's process that looks like a watcher."""
    keywords = "OSVC_HA_KEYWORDS='haproxy.config_file=/root/shop.cfg haproxy.runtime_dir=/run/shop'"
    node.install_release(release)
    node.declare(label_port(7001))
    node.start_by_release("follow", keywords)
    old = json.loads(node.sh("cat /run/osvc_ha/prod.shop/watch.json"))["pid"]
    own = f"{PROGRAM} watch haproxy --service {SHOP} --runtime-dir /run/own --set config_file=/root/own.cfg --set runtime_dir=/run/own"
    stranger = "setpriv --reuid 4711 sh -c 'sleep 600; true' osvc_ha.systems.application.client.watcher /tmp/watched.json"
    others = [node.sh(f"{line} >/root/others.log 2>&1 </dev/null & echo $!") for line in (own, stranger)]
    node.begin_node_process()
    assert node.call("follow", "status", keywords).code == 0
    assert node.migrate() == ["1"]
    assert node.call("follow", "status", keywords).code == 0
    assert not node.is_running(old)
    assert all(map(node.is_running, others))
    node.declare(label_port(7002))
    wait_until("the new port", lambda: ":7002" in node.sh("cat /root/shop.cfg"), 60, 0.1)
    assert node.migrate() == []


@pytest.mark.skipif(bool(containers.why_not()), reason=containers.why_not())
@pytest.mark.parametrize("is_stopped", [False, True])
def test_a_watcher_goes_on_in_the_node_process_unless_its_application_was_stopped(node, is_stopped):
    """The stop comes between the upgrade of the package and the install."""
    keywords = "OSVC_HA_ENGINE=podman OSVC_HA_HEALTH_INTERVAL=1"
    containers.configure(node.machines, "n1")
    node.install_release("4db54659")
    node.declare({"container#1": {"name": "shop"}})
    # The watcher's Python takes the installed package.
    node.sh(f"mount --bind /root/release/osvc_ha {PACKAGE}")
    node.start_by_release("application", keywords)
    node.sh(f"umount -l {PACKAGE}")
    old = node.sh("pgrep -f 'client[.]watcher'")
    if is_stopped:
        assert node.call("application", "stop", keywords).code == 0
    node.begin_node_process()
    assert node.migrate() == ["1"]
    assert not node.is_running(old)
    assert old not in node.run("cat /run/osvc_ha/servers/*").out.split()
    if is_stopped:
        assert node.run("ls /run/osvc_ha/node/jobs").out == ""
        assert node.call("application", "status", keywords).code == 1
    else:
        # The release's watcher has no agent to ask, so it never says that.
        log = "/run/osvc_ha/applications/prod.shop/log"
        wait_until("the job's check", lambda: "does not run; the agent restarts it" in node.sh(f"cat {log}"), 60, 0.2)
        assert node.call("application", "status", keywords).code == 0


@pytest.mark.skipif(not (shutil.which("iptables-nft") and shutil.which("iptables-legacy")), reason="apt-get install iptables")
def test_closed_ports_stay_closed_and_leave_nftables(node):
    """There their chains would keep a new node out. Somebody else's rules stay."""

    def is_open():
        return Host().run(node.machines.outside(["busybox", "nc", "-w", "1", node.machines.addresses["n1"], "7001"]), 30, "").code == 0

    node.install_release("54c18ec7")
    node.declare({"env": {"osvc.nodes_only": "7001"}})
    node.sh("busybox httpd -p 7001")
    assert is_open()
    node.sh(f"{PROGRAM} close-ports {SHOP}; iptables-nft -t mangle -A PREROUTING -p udp -j DROP")
    assert node.migrate() == ["2", "2"]
    assert node.sh("(iptables-nft -t mangle -S; ip6tables-nft -t mangle -S) | grep -v '^-P'") == "-A PREROUTING -p udp -j DROP"
    assert not is_open()
    assert node.migrate() == []


@pytest.mark.skipif(bool(why_no_traefik()), reason=why_no_traefik())
def test_routes_are_up_if_their_traefik_runs(node):
    """Without it they are down, as after a power cut. Otherwise the agent would not start the instance."""
    keywords = "OSVC_HA_DOMAIN=example.test OSVC_HA_DYNAMIC_DIR=/root/dynamic OSVC_HA_API=127.0.0.1:8080"
    options = "--api.insecure --entryPoints.websecure.address=:443 --providers.file.directory=/root/dynamic --global.checkNewVersion=false"

    def start_traefik():
        pid = node.sh(f"mkdir -p /root/dynamic; {find_traefik()} {options} >/root/traefik.log 2>&1 </dev/null & echo $!")
        wait_until("its API", lambda: node.run("busybox wget -qO- http://127.0.0.1:8080/api/version").code == 0, 60, 0.1)
        return pid

    node.install_release("4db54659")
    node.declare({})
    pid = start_traefik()
    node.start_by_release("traefik", keywords)
    node.sh(f"kill -KILL {pid}")
    assert node.migrate() == []
    assert node.call("traefik", "status", keywords).code == 1
    start_traefik()
    assert node.migrate() == ["3"]
    assert node.call("traefik", "status", keywords).code != 1
    assert node.call("traefik", "stop", keywords).code == 0
    assert node.sh("ls /root/dynamic") == ""
