"""A container sees who calls its published ports, through each of three nodes with real Docker. The links have an MTU of 1280."""

import sys
from ipaddress import ip_address

import pytest

from osvc_ha.cluster.labels import ENABLE
from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from tests.support.sites.spanned_nodes import OSVC_HA, SNAPSHOT, describe, each

pytestmark = pytest.mark.timeout(400)
VISITOR = "203.0.113.77"
SERVICES = {
    "door": {"networks": ["front"], "ports": ["8080:7", "8080:7/udp", "0.0.0.0:8084:7"]},
    "peer": {"networks": ["front"]},
    "other": {"networks": ["back"], "extra_hosts": ["host.docker.internal:host-gateway"]},
    "vault": {"networks": ["closed"], "ports": ["8090:80"]},
}
NETWORKS = {"front": {}, "back": {}, "closed": {"internal": True}}
# Answers with the caller's address, and then with what the caller has sent.
TELL = """
import socket, socketserver, threading
class Tcp(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(self.client_address[0].encode() + b" " + self.rfile.read())
class Udp(socketserver.DatagramRequestHandler):
    handle = Tcp.handle
threading.Thread(target=socketserver.UDPServer(("", 7), Udp).serve_forever).start()
socketserver.ThreadingTCPServer(("", 7), Tcp).serve_forever()
"""
# Prints for each address who the server has seen, or "-". All calls have the same source, and those by UDP the same port too.
CALL = """
import os, socket, sys
protocol, source, port, size, *addresses = sys.argv[1:]
sent = os.urandom(int(size))
for address in addresses:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with socket.socket(family, socket.SOCK_STREAM if protocol == "tcp" else socket.SOCK_DGRAM) as client:
        client.settimeout(float(os.environ.get("PATIENCE", 10)))
        client.bind((source, 0 if protocol == "tcp" else 40404))
        try:
            client.connect((address, int(port)))
            client.sendall(sent)
            if protocol == "tcp":
                client.shutdown(socket.SHUT_WR)
            seen, _, echo = (client.makefile("rb").read() if protocol == "tcp" else client.recv(65535)).partition(b" ")
            print(seen.decode() if seen and echo == sent else "-")
        except OSError:
            print("-")
"""
# Sends one datagram to a peer's port 7 for each sender, in a frame of its own making.
FORGE = """
import socket, struct, sys
target, *senders = sys.argv[1:]
wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
wire.bind(("eth0", 0))
for sender in senders:
    head = struct.pack("!BBHHHBBH4s4s", 0x45, 0, 29, 0, 0, 64, 17, 0, socket.inet_aton(sender), socket.inet_aton(target))
    total = sum(struct.unpack("!10H", head))
    head = head[:10] + struct.pack("!H", ~((total & 0xFFFF) + (total >> 16)) & 0xFFFF) + head[12:]
    frame = b"\\2\\x42" + socket.inet_aton(target) + wire.getsockname()[4] + b"\\10\\0"
    try:
        wire.send(frame + head + struct.pack("!4H", 9, 7, 9, 0) + b"?")
    except OSError:
        pass
"""
# Opens the work on `door`, without an agent.
SWAP = """from pathlib import Path
from types import SimpleNamespace
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.host import Host
from osvc_ha.project.apply.swapping import Swap, spell_diversion
read = Source(Path("/root/cluster.json"), "", Host()).read
swap = Swap("shop/svc/door", SimpleNamespace(host=Host(), read=read, seconds=30, run=lambda words: None))"""
SEEN = """table ip seen {
  set senders { type ipv4_addr; flags dynamic; }
  chain arrive { type filter hook input priority 0; udp dport 7 add @senders { ip saddr }; }
}
"""


def outside(lab, *argv):
    return Host().run(lab.machines.outside([*map(str, argv)]), 120).out.split()


def visit(lab, protocol="tcp", port=8080, size=10, source=VISITOR, patience=10):
    """Who the container has seen, through n1, n2 and n3."""
    addresses = [f"2001:db8::{node[1:]}" if ":" in source else lab.machines.addresses[node] for node in lab.nodes]
    return outside(lab, "env", f"PATIENCE={patience}", sys.executable, "-Sc", CALL, protocol, source, port, size, *addresses)


def serve(lab, node):
    lab.sh(node, f"setsid {lab.beside('shop.door', sys.executable, '-Sc', TELL)} >/dev/null 2>&1 &")
    wait_until("the server", lambda: ":7 " in lab.sh(node, lab.beside("shop.door", "ss", "-Hltn")), 20, 0.1)


@pytest.fixture(scope="module")
def shop(lab):
    """As with current Docker, the kernel's rules see no bridged packet by themselves. n2 checks sources strictly."""
    addresses = "203.0.113.77/24 203.0.113.78/24 203.0.113.79/24 203.0.113.80/24 2001:db8::77/32 2001:db8::78/32 2001:db8:1::77/32"
    outside(lab, "sh", "-c", f"ip link set bridge0 mtu 1280; for one in {addresses}; do ip address add $one dev bridge0 nodad; done")
    for node in lab.nodes:
        lab.sh(node, f"ip route add 203.0.113.0/24 dev eth0; ip address add 2001:db8::{node[1:]}/32 dev eth0 nodad")
        lab.sh(node, "echo 0 >/proc/sys/net/bridge/bridge-nf-call-iptables")
    lab.sh("n2", "echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter")
    lab.deploy("shop", describe(SERVICES, NETWORKS))
    lab.start_all("shop", {"door": "n2", "peer": "n2", "other": "n3", "vault": "n1"})
    serve(lab, "n2")
    return lab


@pytest.mark.parametrize(("protocol", "size"), [("tcp", 10), ("tcp", 2_000_000), ("udp", 10), ("udp", 1100)])
def test_the_container_sees_its_visitor_through_every_node(shop, protocol, size):
    """A client of UDP keeps its port when it turns to the next node."""
    assert visit(shop, protocol, size=size) == [VISITOR] * 3


def test_a_visitor_by_ipv6_is_served_and_has_a_public_address(shop):
    """It is the same through each node and within one /64, so a rate limit holds. A port of 0.0.0.0 stays closed for IPv6."""
    first, neighbour, stranger = (visit(shop, size=200_000, source=f"2001:db8{end}") for end in ("::77", "::78", ":1::77"))
    assert first == neighbour == first[:1] * 3 and stranger == stranger[:1] * 3 != first
    assert ip_address(first[0]).is_global and ip_address(stranger[0]).is_global
    assert (visit(shop, port=8084), visit(shop, port=8084, source="2001:db8::77")) == ([VISITOR] * 3, ["-"] * 3)


@pytest.mark.parametrize("source", [VISITOR, "2001:db8::77"])
@pytest.mark.parametrize("size", [1190, 1400, 4000])
def test_a_datagram_may_be_too_large_for_the_tunnels_or_the_links(shop, size, source):
    """The loss of the first ones tells their senders so, as on the internet. At the least size, only the answer is too large."""
    wait_until("answers", lambda: "-" not in visit(shop, "udp", size=size, source=source, patience=0.5), 15, 0.1)
    assert visit(shop, "udp", size=size, source=source) == visit(shop, source=source)


def test_a_visitor_by_ipv6_and_udp_has_the_same_address_as_by_tcp(shop):
    """HTTP/3 and HTTP/2 then count against one rate limit."""
    assert visit(shop, "udp", source="2001:db8::77") == visit(shop, source="2001:db8::77") != ["-"] * 3


def test_a_visitor_by_ipv6_outlasts_another_project(shop):
    """Each project has a route to the addresses of such visitors, and that of the lowest subnet counts."""
    shop.deploy("blog", describe({"pages": {"networks": ["front"]}}, {"front": {}}), subnet="10.216.0.0/20")
    shop.start_all("blog", {"pages": "n1"})
    before = visit(shop, "udp", source="2001:db8::78")
    shop.purge("blog")
    assert visit(shop, "udp", source="2001:db8::78", patience=2) == before != ["-"] * 3


def test_a_program_keeps_its_udp_port_for_ipv6_while_it_runs(shop):
    """So does Docker's proxy for a container of Compose, during an import and after `leave`."""
    once = "import socket as s; u = s.socket(s.AF_INET6, s.SOCK_DGRAM); u.bind(('', 8080)); d, a = u.recvfrom(99); u.sendto(b'old ' + d, a)"
    shop.sh("n1", f"setsid {shop.beside('', sys.executable, '-Sc', once)} >/dev/null 2>&1 &")
    wait_until("the program", lambda: ":8080 " in shop.sh("n1", "ss -Huln"), 20, 0.1)
    first, second, _ = visit(shop, "udp", source="2001:db8::77")
    assert first == "old" != second
    assert visit(shop, "udp", source="2001:db8::77") == [second] * 3


def test_a_client_of_udp_that_has_called_too_early_is_served(shop):
    """It keeps its port, as a VPN does that waits for a node's boot. The kernel has seen it before our rules."""
    shop.sh("n1", "nft delete table inet $(nft list tables inet | grep -o 'osvcn.*')")
    assert visit(shop, "udp", source="203.0.113.78", patience=1)[0] == "-"
    shop.drive("start", "shop", "n1")
    assert visit(shop, "udp", source="203.0.113.78") == ["203.0.113.78"] * 3


def test_a_client_of_udp_leaves_the_twin_of_an_update(shop):
    """`peer` plays the twin, and does not answer."""
    door, twin = (shop.find_address("shop", name) for name in ("door", "peer"))
    begin = "from osvc_ha.host import Host; from osvc_ha.project.apply.diverting import *"
    ends = f"'{door}', '{twin}'"
    divert = f"{begin}; replace_diversions('trial', Host(), [spell_diversion({ends})], *copy_translations({ends}, Host()))"
    shop.sh("n2", shop.beside("", sys.executable, "-c", divert))
    assert visit(shop, "udp", source="203.0.113.79", patience=1) == ["-"] * 3
    shop.sh("n2", shop.beside("", sys.executable, "-c", f"{begin}; end_diversions('trial', '{twin}', Host())"))
    assert visit(shop, "udp", source="203.0.113.79") == ["203.0.113.79"] * 3


def test_a_client_of_udp_leaves_the_twin_of_a_killed_update(shop):
    """The next update begins by removing what that one has left. Docker forgets the clients of a container that it stops."""
    network, door = shop.sh("n2", "docker inspect -f {{.HostConfig.NetworkMode}} shop.door"), shop.find_address("shop", "door")
    twin = str(ip_address(door) + 100)
    shop.sh("n2", f"docker run -d --name shop.door_ --network {network} --ip {twin} --stop-signal KILL peer:lab httpd -f")
    shop.sh("n2", shop.beside("", sys.executable, "-c", f"{SWAP}; swap._divert([spell_diversion('{door}', '{twin}')])"))
    assert visit(shop, "udp", source="203.0.113.80", patience=1)[::2] == ["-"] * 2
    shop.sh("n2", shop.beside("", sys.executable, "-c", f"{SWAP}; swap.prepare(False)"))
    assert not shop.sh("n2", "docker ps -aqf name=shop.door_")
    assert visit(shop, "udp", source="203.0.113.80") == ["203.0.113.80"] * 3


def test_a_node_and_its_containers_reach_a_published_port(shop):
    """So does the container itself, one in another network, and one of plain Docker. They are seen as the gateway, as under Compose."""
    table = shop.results["shop"].network.table
    shop.sh("n1", "docker run -d --name plain peer:lab httpd -f")
    for node, container in (("n2", "shop.door"), ("n2", "shop.peer"), ("n3", "shop.other"), ("n1", "plain")):
        call = shop.beside(container, sys.executable, "-Sc", CALL, "tcp", "", 8080, 10, shop.machines.addresses[node])
        assert shop.sh(node, call) == table.find_gateway(node), container
    for node in shop.nodes:
        call = shop.beside("", sys.executable, "-Sc", CALL, "tcp", "", 8080, 10, *map(shop.machines.addresses.get, shop.nodes), "::1")
        assert shop.sh(node, call).split() == [shop.machines.addresses[node]] * 3 + [table.find_gateway(node)]


def test_ports_are_as_open_or_closed_as_under_compose(shop):
    """A policy that drops, as ufw's, closes IPv6 alone. A rule in DOCKER-USER closes IPv4. An internal network publishes nothing."""
    assert "vault" not in outside(shop, "curl", "-s", "--noproxy", "*", "-m", 2, f"{shop.machines.addresses['n1']}:8090")
    closing = "iptables -{0} DOCKER-USER -i eth0 -s 203.0.113.78 -j DROP; ip6tables -{0} INPUT -p tcp -j DROP"
    shop.sh("n1", f"{closing.format('I')}; iptables -P FORWARD DROP")
    try:
        assert visit(shop) == [VISITOR] * 3
        assert visit(shop, source="203.0.113.78", patience=2)[0] == visit(shop, source="2001:db8::77", patience=2)[0] == "-"
        shop.sh("n1", "ip6tables -I INPUT -p tcp --dport 8080 -j ACCEPT")
        assert "-" not in visit(shop, source="2001:db8::77")
    finally:
        shop.sh("n1", closing.format("D"))


def test_host_gateway_leads_to_the_node_of_the_import_from_every_node(shop):
    """The program listens on Docker's first bridge alone. A published port is still found on the container's own node."""
    engine = shop.sh("n1", "ip -br -4 address show docker0").split()[2].partition("/")[0]
    shop.sh("n1", f"mkdir /root/pages; echo home >/root/pages/index.html; busybox httpd -h /root/pages -p {engine}:8099")
    for node in ("n1", "n3"):
        shop.move("shop", "other", node)
        assert shop.ask("shop", "other", "host.docker.internal:8099") == "home"
    gateway = shop.results["shop"].network.table.find_gateway("n3")
    assert shop.sh("n3", shop.beside("shop.other", sys.executable, "-Sc", CALL, "tcp", "", 8080, 10, gateway)) == gateway


def test_a_move_changes_no_rule(shop):
    """Each node leads to the new place at once."""
    before = each(lambda node: shop.sh(node, "nft list chains | grep version_"), shop.nodes)
    for node in ("n1", "n2"):
        shop.move("shop", "door", node)
        serve(shop, node)
        assert visit(shop, patience=0.9) == visit(shop, "udp", patience=0.9) == [VISITOR] * 3
    assert each(lambda node: shop.sh(node, "nft list chains | grep version_"), shop.nodes) == before


def test_a_container_cannot_pose_as_a_visitor_a_node_or_a_peer(shop):
    """Its frames with its own address pass."""
    shop.run_node_process("n2")
    shop.sh("n2", f"{OSVC_HA} resource application start --service shop/svc/peer {SNAPSHOT} --set engine=docker")
    wait_until("the watcher", lambda: "netdev" in shop.sh("n2", shop.beside("shop.peer", "nft", "list", "tables")), 30, 0.1)
    shop.put("n2", "/root/seen", SEEN)
    shop.sh("n2", shop.beside("shop.door", "nft", "-f", "/root/seen"))
    own = shop.find_address("shop", "peer")
    others = VISITOR, shop.results["shop"].network.table.find_gateway("n1"), shop.find_address("shop", "other")
    shop.sh("n2", shop.beside("shop.peer", sys.executable, "-Sc", FORGE, shop.find_address("shop", "door"), *others, own))
    assert f"elements = {{ {own} }}" in shop.sh("n2", shop.beside("shop.door", "nft", "list", "set", "ip", "seen", "senders"))
    assert shop.ask("shop", "peer", "door") == "door"


def test_a_closed_service_has_no_port_also_where_the_network_is_stopped(shop):
    """An import keeps it closed until its revision counts, and `leave` closes it for Compose."""
    for node in ("n1", "n3"):
        shop.run_node_process(node)
    shop.drive("stop", "shop", "n3")
    assert visit(shop) == [VISITOR] * 3
    shop.set_value("shop/svc/door", ENABLE, "false")
    wait_until("closed ports", lambda: visit(shop, patience=1) == visit(shop, source="2001:db8::77", patience=1) == ["-"] * 3, 30, 0.1)
    shop.set_value("shop/svc/door", ENABLE, "true")
    wait_until("open ports", lambda: visit(shop, patience=1) == [VISITOR] * 3, 30, 0.1)


def test_a_removed_network_keeps_no_client_of_udp_and_no_process(shop):
    """Compose needs the port back."""
    assert visit(shop, "udp") == [VISITOR] * 3
    assert "udp_proxy" in shop.sh("n1", "ps -eo args")
    shop.purge("shop")
    assert "udp_proxy" not in shop.sh("n1", "ps -eo args")
    shop.sh("n1", f"setsid {shop.beside('', sys.executable, '-Sc', TELL.replace('7', '8080'))} >/dev/null 2>&1 &")
    wait_until("the program", lambda: ":8080 " in shop.sh("n1", "ss -Huln"), 20, 0.1)
    assert visit(shop, "udp", patience=1)[0] == VISITOR
