"""Who reaches the members and listeners of a real Redis from its template. The node and the clients are in namespaces of this test."""

import json
import shlex
import shutil
import socket
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest

from osvc_ha.agents.om import sections_in
from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from tests.support.nodes import namespaces

LACKING = [name for name in ("nft", "iptables-legacy", "redis-sentinel", "haproxy") if not shutil.which(name)]
WHY_NOT = namespaces.why_not() or (f"no {LACKING[0]}" if LACKING else "")
pytestmark = [pytest.mark.timeout(300), pytest.mark.skipif(bool(WHY_NOT), reason=WHY_NOT)]
OSVC_HA = str(Path(sys.executable).with_name("osvc-ha"))
TEMPLATES = Path(__file__).parents[2] / "service_templates" / "3"
CACHE = "prod/svc/cache"
SNAPSHOT = "--snapshot /root/cluster.json"
NODE = namespaces.address_of("n1")
PEER = namespaces.address_of("n2")
OUTSIDER = namespaces.OUTSIDER
PORTS = [16379, 26379]
# As in Debian's /etc/nftables.conf, after an admin has saved the firewall.
RELOAD = "(echo flush ruleset; nft list ruleset) >/root/saved && nft -f /root/saved && nft flush ruleset && nft -f /root/saved"


class Lab:
    """n1 runs the service. The switch has the address of n2, and that of a client."""

    def __init__(self, machines):
        self.machines = machines
        self.nodes = {"n1": NODE, "n2": PEER}
        template = (TEMPLATES / "redis.conf").read_text()
        self.config = {name: dict(keys) for name, keys in sections_in(template, "redis").items()}
        self.env = self.config["env"]
        assert Host().run(machines.outside(f"ip address add {PEER}/24 dev bridge0".split())).code == 0
        machines.boot("n1", namespaces.Contents())
        self.declare()

    def sh(self, line):
        return self.machines.shell("n1", line).strip()

    def declare(self, local="n1", home=None):
        nodes = {name: {"alive": True, "labels": {"osvc_ha_address": address}} for name, address in self.nodes.items()}
        objects = {CACHE: {"scope": [home or local], "instances": {home or local: {"avail": "up"}}, "config": self.config}}
        head = {"format": "osvc-ha-snapshot", "version": 1, "local": local, "cluster": {"id": "lab", "name": "lab"}}
        self.sh(f"cd /root; printf %s {shlex.quote(json.dumps({**head, 'nodes': nodes, 'objects': objects}))} >new; mv new cluster.json")

    def spell(self, verb):
        keywords = "--set launch=true --set port=16379 --set directory=/var/lib/cache"
        return f"{OSVC_HA} resource redis {verb} --service {CACHE} {SNAPSHOT} {keywords}"

    def list_open(self, source, seconds=0.5, ports=PORTS):
        """Return the ports that take a connection from that address."""

        def connects(port):
            with suppress(OSError), socket.create_connection((NODE, port), seconds, (source, 0)):
                return True
            return False

        with ThreadPoolExecutor(initializer=self.machines.join_network) as outside:
            return [port for port, is_open in zip(ports, outside.map(connects, ports)) if is_open]

    def list_open_during(self, line, ports=PORTS):
        """Run a line on the node, and return the ports that the outsider has reached meanwhile, or right after it."""
        ended = threading.Event()

        def watch():
            found = set()
            while not ended.is_set():
                found.update(self.list_open(OUTSIDER, 0.02, ports))
            return sorted({*found, *self.list_open(OUTSIDER, ports=ports)})

        with ThreadPoolExecutor() as pool:
            watching = pool.submit(watch)
            try:
                self.sh(line)
            finally:
                ended.set()
        return watching.result()


@pytest.fixture
def lab():
    machines = namespaces.Machines(2)
    try:
        yield Lab(machines)
    finally:
        machines.close()


def test_members_are_closed_from_their_start_on_through_a_flush_and_a_boot(lab):
    """No label is set, and no process of osvc_ha runs. After the boot something else than the agent starts the server."""
    assert lab.list_open_during(lab.spell("start")) == []
    assert lab.list_open_during(f"nft add table inet own && iptables -A INPUT -p udp -j DROP && {RELOAD}") == []
    assert lab.list_open(PEER) == PORTS
    assert "table inet own" in lab.sh("nft list tables")

    lab.machines.kill("n1")
    lab.machines.boot("n1", namespaces.Contents())
    Host().run(lab.machines.outside(["ip", "neighbour", "flush", "all"]))
    lab.sh(f"{OSVC_HA} close-ports; redis-server --port 16379 --daemonize yes --protected-mode no --dir /tmp")
    wait_until("an answer for a node", lambda: lab.list_open(PEER) == [16379], 30, 0.1)
    assert lab.list_open(OUTSIDER) == []


def test_the_node_process_closes_running_members_and_follows_the_labels(lab):
    """That is what an upgrade does. A changed port leaves the former one closed while the server has it."""
    lab.env["osvc.nodes_only"] = "none"
    lab.declare()
    lab.sh(lab.spell("start"))
    assert lab.list_open(OUTSIDER) == PORTS

    def change(labels, expected):
        lab.env.update(labels)
        lab.declare()
        wait_until(f"open ports {expected} with {labels}", lambda: lab.list_open(OUTSIDER) == expected, 40, 0.1)

    lab.sh(f"setsid {OSVC_HA} node {SNAPSHOT} >/root/node.log 2>&1 </dev/null &")
    change({"osvc.nodes_only": ""}, [])
    change({"osvc.nodes_only.allow": OUTSIDER}, PORTS)
    change({"osvc.nodes_only.allow": "", "port": "6380"}, [])
    assert lab.list_open(PEER) == PORTS
    change({"osvc.nodes_only": "none"}, PORTS)


def test_the_listeners_are_for_the_nodes_until_a_label_names_others(lab):
    """The store runs on another node, and has a listener for replicas. Without the template's label it is a store from before that."""
    ports = [6379, 6380, 6390]
    lab.env.update({"osvc.l4.auth": "", "osvc.l4.read.port": "6380", "osvc.l4.read.target_port": "16379"})
    lab.env["osvc.l4.read.check"] = "redis-replica"
    lab.sh(f"setsid {OSVC_HA} node {SNAPSHOT} >/root/node.log 2>&1 </dev/null &")

    def change(labels, for_nodes, for_outsider):
        lab.env.update(labels)
        lab.declare(home="n2")
        lab.sh(f"{OSVC_HA} resource haproxy start --service prod/svc/ingress {SNAPSHOT}")

        def is_in_force():
            return (lab.list_open(PEER, ports=ports), lab.list_open(OUTSIDER, ports=ports)) == (for_nodes, for_outsider)

        wait_until(f"open ports {for_outsider} with {labels}", is_in_force, 40, 0.1)

    change({}, [6379, 6380], [])
    lab.sh(f'for address in 127.0.0.1 {NODE}; do timeout 5 bash -c "</dev/tcp/$address/6379" || exit; done')
    change({"osvc.l4.port": "6390"}, [6380, 6390], [])
    change({"osvc.nodes_only.allow": OUTSIDER}, [6380, 6390], [6380, 6390])
    change({"osvc.nodes_only.allow": ""}, [6380, 6390], [])
    # HAProxy keeps a listener whose labels are misspelt.
    lab.env.update({"osvc.l4.read.chekc": "redis", "osvc.l4.port": "6379"})
    lab.declare(home="n2")
    lab.sh(f"{OSVC_HA} close-ports {CACHE} {SNAPSHOT}")
    assert (lab.list_open(PEER, ports=ports), lab.list_open(OUTSIDER, ports=ports)) == ([6380, 6390], [])
    del lab.env["osvc.l4.read.chekc"]
    del lab.env["osvc.nodes_only.listeners"]
    change({}, [6379, 6380], [6379, 6380])


def test_a_new_listener_is_closed_from_its_first_moment(lab):
    """No node process runs, which might be late."""
    lab.env["osvc.l4.auth"] = ""
    lab.declare(home="n2")
    assert lab.list_open_during(f"{OSVC_HA} resource haproxy start --service prod/svc/ingress {SNAPSHOT}", [6379]) == []
    assert lab.list_open(PEER, ports=[6379]) == [6379]


def test_no_member_starts_without_its_rules(lab):
    """The error names the package, and the label for a node with another firewall."""
    done = lab.machines.run("n1", ["sh", "-c", f"PATH=/usr/bin {lab.spell('start')}"], 120)
    assert done.code and "apt-get install iptables" in done.err and "osvc.nodes_only=none" in done.err
    assert lab.list_open(PEER) == []


def test_a_purge_leaves_no_rule(lab):
    """Another program may get these ports."""
    lab.sh(f"{lab.spell('start')} && {lab.spell('unprovision')}")
    assert lab.sh("iptables-legacy-save | grep OSVC; ls /var/lib/osvc_ha/firewall") == ""


@pytest.mark.parametrize(("local", "nodes"), [("n1", {"n1": "127.0.1.1", "n2": "127.0.1.2"}), ("n2", {"n1": NODE, "n2": PEER})])
def test_nodes_that_are_not_this_machine_leave_its_firewall_alone(lab, local, nodes):
    """The demo and most tests have such nodes."""
    lab.nodes = nodes
    lab.declare(local)
    lab.sh(f"{OSVC_HA} close-ports {CACHE} {SNAPSHOT}")
    assert lab.sh("cat /proc/net/ip_tables_names; nft list tables") == ""
