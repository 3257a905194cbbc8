"""Networks that span the nodes, under bad input and faults. The links have an MTU of 1280."""

import os
import sys

import pytest

from osvc_ha.cluster.networks import name_device
from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from tests.support.nodes import containers
from tests.support.nodes.namespaces import OUTSIDER
from tests.support.sites.spanned_nodes import ASK, ECHO, OSVC_HA, SNAPSHOT, describe, each

pytestmark = pytest.mark.timeout(600)
FIXED = "192.168.77.5"
NETWORKS = {"back": {"internal": True, "ipam": {"config": [{"subnet": "192.168.77.0/24"}]}}, "edge": {"external": True}}
SERVICES = {
    "web": {"networks": ["edge", "back"]},
    "api": {"networks": {"back": {"ipv4_address": FIXED}}},
    "game": {"networks": ["edge"], "ports": ["7007:7/udp"]},
    "agent": {"networks": ["edge"]},
}
TUNNEL = f"/sys/class/net/{name_device('shop/svc/network', 't1')}"
PLACES = {"web": "n1", "api": "n2", "game": "n2"}


@pytest.fixture(scope="module")
def shop(lab):
    lab.deploy("shop", describe(SERVICES, NETWORKS), everywhere=("agent",))
    lab.start_all("shop", PLACES)
    each(lambda node: lab.start("shop", "agent", node), lab.nodes)
    each(lab.run_node_process, lab.nodes)
    for name in ("web", "game"):
        lab.sh(PLACES[name], f"{OSVC_HA} resource application start --service shop/svc/{name} {SNAPSHOT} --set engine=docker")
    return lab


def ask_echo(lab, node, address, port, size, container=""):
    return lab.attempt(node, lab.beside(container, sys.executable, "-Sc", ASK, address, port, size)) == "True"


@pytest.mark.parametrize("seed", range(2, 2 + int(os.environ.get("NETWORK_SEEDS", "2"))))
def test_more_generated_projects(lab, seed):
    """Who reaches whom is as under Compose."""
    lab.compare_with_compose(seed)
    lab.purge(f"made{seed}")


def test_large_packets_pass_and_every_node_serves_a_udp_port(shop):
    """No first datagram is lost, whatever its size. The sender of the large file has no watcher, so the tunnel tells it of the MTU."""
    shop.sh("n2", f"setsid {shop.beside('shop.game', sys.executable, '-Sc', ECHO)} >/dev/null 2>&1 &")
    wait_until("the echo", lambda: ask_echo(shop, "n2", shop.find_address("shop", "game"), 7, 10), 20, 0.1)
    assert all(ask_echo(shop, "n1", shop.find_address("shop", "game"), 7, size, "shop.web") for size in (1400, 1200, 9000))
    shop.inside("shop", "api", "busybox head -c 3000000 /dev/zero >/pages/large")
    fetch = f"busybox timeout 20 busybox wget -qO- http://{shop.find_address('shop', 'api')}/large | wc -c"
    assert shop.sh("n3", fetch) == shop.inside("shop", "web", fetch.replace("wc", "busybox wc")) == "3000000"
    for client, node in (("n3", "n1"), ("n3", "n2"), ("n1", "n3"), ("n1", "n1")):
        assert ask_echo(shop, client, shop.machines.addresses[node], 7007, 1000), (client, node)


def test_a_fixed_address_and_an_internal_network(shop):
    """Only the peers in that network reach the address. A container in internal networks alone reaches no other machine."""
    assert [shop.ask("shop", caller, FIXED) for caller in ("web", "game")] == ["api", ""]
    shop.sh("n3", "echo outside >/root/index.html; busybox httpd -h /root -p 8099")
    assert [shop.ask("shop", caller, f"{shop.machines.addresses['n3']}:8099") for caller in ("game", "api")] == ["outside", ""]


def test_a_container_on_every_node_is_found_on_the_caller_s_node(shop):
    """Each instance has a name too."""
    for node in shop.nodes:
        shop.sh(node, f"docker exec shop.agent sh -c 'echo {node} >/pages/index.html'")
    assert [shop.ask("shop", caller, "agent") for caller in ("web", "game")] == ["n1", "n2"]
    assert [shop.ask("shop", "web", f"agent.{node}") for node in shop.nodes] == shop.nodes


def test_a_program_that_asks_docker_s_resolver_itself_finds_its_peers(shop):
    """nginx does so. The container keeps its own host name, and may write to its hosts file."""
    for name, address in (("api", shop.find_address("shop", "api")), ("agent.n3", shop.find_address("shop", "agent", "n3"))):
        answer = shop.inside("shop", "web", f"nslookup {name} 127.0.0.11")
        assert f"Address: {address}" in answer and "REFUSED" not in answer and "NXDOMAIN" not in answer
    assert shop.inside("shop", "web", "echo 127.0.0.1 mine >>/etc/hosts; wget -qO- http://$(busybox hostname)/ http://mine/") == "web\nweb"


def test_two_projects_with_the_same_names_and_subnets_stay_apart(shop):
    """Neither by name nor by address does one reach the other."""
    twins = {name: {**fields, "ports": [], "environment": {"WHO": f"twin-{name}"}} for name, fields in SERVICES.items()}
    shop.deploy("twin", describe(twins, NETWORKS), subnet="10.216.0.0/20")
    shop.start_all("twin", {"web": "n2", "api": "n1"})
    assert [shop.ask(name, "web", host) for name in ("shop", "twin") for host in ("api", FIXED)] == ["api", "api", "twin-api", "twin-api"]
    assert shop.ask("twin", "web", shop.find_address("shop", "api")) == shop.ask("shop", "web", shop.find_address("twin", "api")) == ""
    shop.purge("twin")
    assert shop.ask("shop", "web", "api") == "api"


def test_a_subnet_that_the_vpn_uses_is_refused(shop):
    """The node's route stays."""
    shop.sh("n3", "ip route add 10.217.1.0/24 dev eth0")
    shop.declare("clash", describe({"web": {}}), subnet="10.217.0.0/20")
    said = shop.drive("start", "clash", "n3")
    assert "n3 reaches 10.217.1.0/24 by eth0" in said and "--subnet" in said and "dev eth0" in shop.sh("n3", "ip route get 10.217.1.1")
    shop.purge("clash")


def count_tunnelled(lab, node):
    return int(lab.sh(node, f"cat {TUNNEL}/statistics/rx_packets"))


def test_only_the_nodes_reach_a_tunnel(shop):
    """A frame with the tunnel's number passes from a node. It does not from another address, or from a container of a node.

    A flush of nftables changes none of that, and opens no route to a container.
    """
    number = shop.sh("n3", f"cat {TUNNEL}/ifalias").split("/")[0]
    frame = f"bytes([8, 0, 0, 0]) + ({number} << 8).to_bytes(4, 'big') + bytes([2] * 6 + [6] * 6 + [0x88, 0xb5] + [0] * 50)"
    target = (shop.machines.addresses["n3"], 1240)
    script = f"import socket, sys; s = socket.socket(type=2); s.bind((sys.argv[1], 0)); [s.sendto({frame}, {target}) for _ in range(100)]"
    stranger = OUTSIDER.replace("254", "99")
    shop.sh("n1", f"ip address add {stranger}/32 dev eth0")

    def count_passed(line):
        before = count_tunnelled(shop, "n3")
        shop.attempt("n1", line)
        return count_tunnelled(shop, "n3") - before

    of_node = f'{sys.executable} -Sc "{script}"'
    shop.sh("n3", "iptables-save >/root/engine; nft list tables | grep osvc | while read t; do nft list $t; done >/root/ours")
    node_process = shop.sh("n3", "cat /run/osvc_ha/node/node.pid")
    shop.sh("n3", f"kill -STOP {node_process}; nft flush ruleset")
    try:
        assert count_passed(f"{of_node} {shop.machines.addresses['n1']}") >= 100
        assert count_passed(f"{of_node} {stranger}") < 50
        assert count_passed(shop.beside("shop.web", sys.executable, "-Sc", script, "")) < 50
        agent = shop.find_address("shop", "agent", "n3")
        outside = f"ip route replace {agent} via {target[0]}; curl -s --noproxy '*' --connect-timeout 1 {agent}"
        assert Host().run(shop.machines.outside(["sh", "-c", outside])).out == ""
        assert shop.sh("n3", f"curl -s --noproxy '*' {agent}") == shop.ask("shop", "agent", "127.0.0.1") != ""
    finally:
        shop.sh("n3", f"iptables-restore </root/engine && nft -f /root/ours; kill -CONT {node_process}")


def test_one_broken_link_is_passed_through_the_third_node(shop):
    """The node process notices it, and goes back to the link when that works again. It also restores flushed rules."""
    ends = {"n1": shop.machines.addresses["n2"], "n2": shop.machines.addresses["n1"]}
    for node, other in ends.items():
        shop.sh(node, f"iptables -I INPUT -s {other} -j DROP")
    wait_until("the detour", lambda: shop.ask("shop", "web", "api") == "api" and "through n3" in shop.drive("info", "shop", "n1"), 60, 0.5)
    shop.sh("n1", "nft list tables | grep 'bridge osvc' | xargs nft delete")
    for node, other in ends.items():
        shop.sh(node, f"iptables -D INPUT -s {other} -j DROP")
    wait_until("the direct way", lambda: all("through" not in shop.drive("info", "shop", node) for node in ends), 60, 0.5)
    wait_until("the rules", lambda: shop.drive("status", "shop", "n1").endswith("0"), 60, 0.5)
    assert shop.ask("shop", "web", "api") == "api"


def test_a_node_returns_while_its_container_s_address_is_in_use_elsewhere(shop):
    """Its container speaks once more before it is stopped, so the bridges have learned the wrong place."""
    shop.machines.cut("n2")
    shop.start("shop", "api", "n3")
    shop.inside("shop", "api", "echo heir >/pages/index.html")
    assert shop.ask("shop", "web", "api") == "heir"
    shop.machines.heal("n2")
    wait_until(
        "the old container", lambda: shop.attempt("n2", "docker exec shop.api busybox timeout 2 wget -qO- http://web/") == "web", 60, 0.5
    )
    shop.sh("n2", "docker rm -f shop.api")
    wait_until("the heir", lambda: shop.ask("shop", "web", "api") == "heir", 60, 0.2)


def test_a_pruned_network_and_a_restart_of_docker(shop):
    """The next start of a container makes what is missing."""
    shop.sh("n3", "docker rm -f $(docker ps -aq); docker network prune --force")
    shop.start("shop", "api", "n3")
    assert (shop.ask("shop", "web", "api"), shop.ask("shop", "api", "web")) == ("api", "web")
    shop.sh("n3", "docker rm -f shop.api; pid=$(cat /run/docker.pid); kill $pid; while test -e /run/docker.pid; do sleep 0.1; done")
    containers.start_docker(shop.machines, "n3")
    shop.start("shop", "api", "n3")
    resolver = shop.results["shop"].network.table.resolver
    assert shop.ask("shop", "web", "api") == "api" and shop.find_address("shop", "web") in shop.inside(
        "shop", "api", f"nslookup web {resolver}"
    )


def test_a_fourth_node_joins(shop):
    """No import is repeated, and no container restarts."""
    shop.add("n4")
    assert shop.drive("start", "shop", "n4").endswith("\n0")
    shop.move("shop", "api", "n4")
    wait_until("the new node", lambda: shop.ask("shop", "web", "api") == "api", 60, 0.5)
    assert shop.ask("shop", "api", "web") == "web" and shop.ask("shop", "game", shop.find_address("shop", "api")) == ""
