"""Who reaches a container of app.conf, with a real engine. The node, its firewall and the clients are in namespaces of this test."""

import json
import shlex
import shutil
import sys
from pathlib import Path

import pytest

from osvc_ha import PROGRAM
from osvc_ha.agents.om import sections_in
from osvc_ha.cluster.types import Object, filled
from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from tests.support.nodes import containers, namespaces

WEB = containers.Image("localhost/web:lab", lambda: shutil.which("busybox"), ("httpd", "sh", "hostname"))
WHY_NOT = namespaces.why_not() or containers.why_not(WEB) or containers.why_not_docker()
pytestmark = [pytest.mark.timeout(400), pytest.mark.skipif(bool(WHY_NOT), reason=WHY_NOT)]
SHOP, SNAPSHOT = "prod/svc/shop", "--snapshot /root/cluster.json"
OSVC_HA = str(Path(sys.executable).with_name("osvc-ha"))
# The outsiders use the node's cluster address, as where that is a public one.
NODE, PEER, OUTSIDER = namespaces.address_of("n1"), namespaces.address_of("n2"), namespaces.OUTSIDER
NODE6, PEER6, OUTSIDER6 = "fd77::1", "fd77::3", "fd77::fe"
# There is no agent, so the doctor's check gets the cluster from the snapshot.
DOCTOR = """
from pathlib import Path
from osvc_ha.host import Host
from osvc_ha.agents.sources.surroundings import load_cluster
cluster = load_cluster(Path("/root/cluster.json"), Host())[0]
from osvc_ha.admin.doctor import facts, node_ports
from osvc_ha.admin.doctor.checks import services
found = facts.Facts(facts.AgentFacts("3", "n1", (), {}), node_ports=node_ports.read_node_ports(cluster, Host()))
print(services.check_node_ports(found).fix)
"""


class Lab:
    def __init__(self, machines, engine, agent):
        self.machines, self.engine = machines, engine
        self.nodes = {"n1": NODE, "n2": "n2", "n3": PEER6}
        template = Path(__file__).parents[3] / "service_templates" / agent / "app.conf"
        self.config = {name: dict(keys) for name, keys in sections_in(template.read_text(), "app").items()}
        self.env = self.config["env"]
        self.env["engine"] = self.config["container#1main"]["type"] = engine
        for address in (f"{PEER}/24", f"{PEER6}/64 nodad", f"{OUTSIDER6}/64 nodad"):
            assert self.run_outside(f"ip address add {address} dev bridge0").code == 0
        self.boot()
        containers.build(machines, "n1", engine, WEB)

    def boot(self):
        self.machines.boot("n1", namespaces.Contents())
        self.sh(f"ip address add {NODE6}/64 dev eth0 nodad")
        self.run_outside("ip neighbour flush all")
        (containers.run_docker if self.engine == "docker" else containers.configure)(self.machines, "n1")

    def sh(self, line):
        return self.machines.shell("n1", line).strip()

    def run_outside(self, line):
        return Host().run(self.machines.outside(line.split()), 60)

    def declare(self):
        nodes = {name: {"alive": True, "labels": {"osvc_ha_address": address}} for name, address in self.nodes.items()}
        objects = {SHOP: {"scope": ["n1"], "instances": {"n1": {"avail": "up"}}, "config": self.config}}
        head = {"format": "osvc-ha-snapshot", "version": 1, "local": "n1", "cluster": {"id": "lab", "name": "lab"}}
        self.sh(f"cd /root; printf %s {shlex.quote(json.dumps({**head, 'nodes': nodes, 'objects': objects}))} >new; mv new cluster.json")

    def fill(self, keyword):
        text = self.config["container#1main"][keyword].replace("{kind}", "svc").replace(PROGRAM, OSVC_HA)
        return filled(text, Object(SHOP, (), {}, config=self.config))

    def start(self):
        """Do what an agent does for the container. Its server listens on its host name."""
        self.declare()
        self.sh(f"{self.fill('blocking_pre_provision')} {SNAPSHOT}")
        mounts = " ".join(f"-v {mount}" for mount in self.fill("volume_mounts").split())
        options = f"--hostname {self.fill('hostname')} {self.fill('run_args')} {mounts}"
        self.container = self.sh(f"{self.engine} run -d {options} {WEB.name} sh -c 'httpd -f -h / -p $(hostname -i):80'")
        wait_until("an answer for another node", lambda: self.serves(PEER), 30, 0.2)

    def serves(self, source, target=""):
        """The kernel makes a connection at once, however busy the server is."""
        target = target or (f"[{NODE6}]:18080" if ":" in source else f"{NODE}:18080")
        return WEB.name in self.run_outside(f"curl -sg --noproxy * --connect-timeout 0.9 --interface {source} http://{target}/").out

    def ask_doctor(self):
        return self.sh(shlex.join([sys.executable, "-c", DOCTOR]))


@pytest.fixture
def machines():
    made = namespaces.Machines(2)
    yield made
    made.close()


@pytest.mark.parametrize(("engine", "agent"), [("docker", "3"), ("podman", "2.1")])
def test_only_the_nodes_reach_a_new_service(machines, engine, agent):
    """No ingress runs. With Docker also by IPv6, and after a power cut that the application's directory outlives.

    A flush of nftables opens nothing. The doctor's fix restores rules that were removed, and a purge leaves none.
    """
    lab = Lab(machines, engine, agent)
    lab.env["directory"] = "/var/lib/shop"
    lab.start()
    address = lab.sh(f"{engine} inspect -f '{{{{range .NetworkSettings.Networks}}}}{{{{.IPAddress}}}}{{{{end}}}}' {lab.container}")
    lab.run_outside(f"ip route add {address} via {NODE}")
    assert not lab.serves(OUTSIDER) and not lab.serves(OUTSIDER, address) and lab.ask_doctor() == ""
    assert lab.sh(f"curl -s {NODE}:18080 {address}").split() == [WEB.name] * 2
    if engine == "docker":
        assert lab.sh(f"docker exec {lab.container} hostname -i") == address
        machines.kill("n1")
        lab.boot()
        lab.start()
        assert lab.serves(PEER6) and not lab.serves(OUTSIDER6) and not lab.serves(OUTSIDER)
    lab.sh("iptables-save >/root/engine; nft flush ruleset; iptables-restore </root/engine")
    assert lab.serves(PEER) and not lab.serves(OUTSIDER)
    lab.sh("iptables-legacy -t mangle -F")
    assert lab.serves(OUTSIDER)
    lab.sh(f"{lab.ask_doctor().replace(PROGRAM, OSVC_HA)} {SNAPSHOT}")
    assert not lab.serves(OUTSIDER)
    lab.sh(f"{engine} kill {lab.container}; {engine} rm -f {lab.container}")
    lab.sh(f"{lab.fill('blocking_pre_provision').replace(' provision', ' unprovision')} {SNAPSHOT}")
    assert "OSVC" not in lab.sh("iptables-legacy-save; ip6tables-legacy-save")


def test_the_doctors_fix_closes_the_port_of_a_running_service(machines):
    """The follower then keeps the rules right: for a new node, a wrong label, and a port that is opened on purpose."""
    lab = Lab(machines, "docker", "3")
    del lab.env["osvc.nodes_only"]
    lab.start()
    lab.sh(f"{OSVC_HA} watch haproxy {SNAPSHOT} >/root/log 2>&1 &")
    assert lab.serves(OUTSIDER) and lab.serves(OUTSIDER6)
    label, value = lab.ask_doctor().removeprefix(f"om {SHOP} config update --set env.").split("=")
    lab.env[label] = value
    lab.declare()
    wait_until("a closed port", lambda: not lab.serves(OUTSIDER6), 30, 0.2)
    assert lab.serves(PEER) and not lab.serves(OUTSIDER) and lab.ask_doctor() == ""

    lab.nodes["n4"] = OUTSIDER6
    lab.declare()
    wait_until("an answer for the new node", lambda: lab.serves(OUTSIDER6), 30, 0.2)
    lab.env[label] = "1808O"
    lab.declare()
    wait_until("a warning", lambda: "has 1808O" in lab.sh("cat /root/log"), 30, 0.2)
    assert not lab.serves(OUTSIDER)
    lab.env[label] = "none"
    lab.declare()
    wait_until("an open port", lambda: lab.serves(OUTSIDER), 30, 0.2)
