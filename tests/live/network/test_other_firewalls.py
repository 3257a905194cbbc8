"""A project's network beside a firewall that drops, and beside Docker's backend nftables. The node is a namespace, without an engine."""

import shlex
import shutil
import sys

import pytest

from osvc_ha.cluster.networks import name_device
from osvc_ha.cluster.node_ports import Restriction
from osvc_ha.planner.types import Verb
from osvc_ha.systems.network import SYSTEM
from osvc_ha.systems.network.state import Desired
from osvc_ha.systems.network.state.rules import list_accepted
from tests.support.nodes import namespaces

WHY_NOT = namespaces.why_not() or ("" if shutil.which("nft") else "no nft")
pytestmark = pytest.mark.skipif(bool(WHY_NOT), reason=WHY_NOT)
PATH = "shop/svc/network"
BRIDGE = name_device(PATH)
CONTAINER = f"""ip netns add app; ip link add {BRIDGE} type veth peer name eth0 netns app
ip address add 172.16.32.1/24 dev {BRIDGE}; ip link set {BRIDGE} up
ip -n app address add 172.16.32.2/24 dev eth0; ip -n app link set eth0 up; ip -n app route add default via 172.16.32.1"""
# Nobody listens, so a packet that passes is refused at once.
CONNECT = "import socket, sys; s = socket.socket(); s.settimeout(0.5); print(s.connect_ex(('10.77.0.1', int(sys.argv[1]))) == 111)"
DROPS = f"""
from osvc_ha.host import Host
from osvc_ha.systems.network import SYSTEM
from osvc_ha.systems.network.client import rules
config = SYSTEM.parse({{"path": "{PATH}"}})
print(rules.drops_unpublished(config, rules.list_chains(config, Host()), Host()))
"""
CLOSES = f"""
import sys
from osvc_ha.cluster.types import Cluster, Node, Object
from osvc_ha.host import Host
from osvc_ha.machine import chains
from osvc_ha.planner.types import Verb
from osvc_ha.systems.network import SYSTEM
from osvc_ha.systems.network.state import Actual
from osvc_ha.systems.network.state.rules import render_closing, render_rules
service = Object("{PATH}", ("n1",), {{}}, config={{"env": {{"osvc.net.subnet": "172.16.32.0/20", "osvc.net.member.web": "number=2"}}}})
cluster = Cluster("id", "lab", "n1", {{"n1": Node("n1", True), "n2": Node("n2", True)}}, {{service.path: service}})
desired = SYSTEM.desired(SYSTEM.parse({{"path": service.path}}), cluster, Verb.START)
addresses = dict(zip(cluster.nodes, sys.argv[1:]))
closing = render_closing(desired.table, addresses, desired, chains.list_versions())
chains.write_chains({{"{BRIDGE}": closing}}, Host())
assert chains.read_rules("{BRIDGE}", Host()) == closing
print(render_rules(desired.table, Actual(addresses=addresses), desired)[1])
"""


@pytest.fixture
def sh():
    machines = namespaces.Machines(1)
    try:
        machines.boot("n1", namespaces.Contents())
        yield lambda line: machines.shell("n1", line).strip()
    finally:
        machines.close()


def test_a_container_reaches_the_mongodb_member_of_its_own_node_past_a_dropping_policy(sh):
    """That is ufw's default. No other port of the node opens."""
    mongodb = Restriction("id", "shop/svc/db", [27017], [])
    accepted = list_accepted(Desired(Verb.START, SYSTEM.parse({"path": PATH}), hosts=(mongodb,)))
    sh(f"{CONTAINER}; iptables -P INPUT DROP; iptables -N DOCKER-USER; iptables -N DOCKER")
    for rule in accepted:
        sh(f"iptables -I {rule}")
    connect = shlex.join(["ip", "netns", "exec", "app", sys.executable, "-Sc", CONNECT])
    assert (sh(f"{connect} 27017"), sh(f"{connect} 22")) == ("True", "False")
    assert {f"-A {rule}" for rule in accepted} <= set(sh("iptables -S").splitlines())


def test_dockers_drop_of_unpublished_ports_is_found(sh):
    """The table is made by hand, with the names that Docker 29 gives it."""
    ask = shlex.join([sys.executable, "-c", DROPS])
    chain = f"ip docker-bridges filter-forward-in__{BRIDGE}"
    sh(f"nft add table ip docker-bridges; nft add chain {chain}; nft add rule {chain} accept comment UNPROTECTED")
    assert sh(ask) == "False"
    sh(f"""nft 'add rule {chain} counter drop comment "UNPUBLISHED PORT DROP"'""")
    assert sh(ask) == "True"


@pytest.mark.parametrize("addresses", [("10.77.0.1", "10.77.0.2"), ("fd77::1", "fd77:0::2")])
def test_an_admin_saves_and_loads_nftables_beside_the_rules_of_a_network(sh, addresses):
    """The rules that close the tunnels are read back as they were written, and the flush leaves them."""
    sh(f"{shlex.join([sys.executable, '-c', CLOSES, *addresses])} >/root/rules && nft -f /root/rules")
    sh("(echo flush ruleset; nft list ruleset) >/root/saved && nft -f /root/saved && nft flush ruleset")
    assert "--dport 1240:1255" in sh("iptables-legacy -t mangle -S")
