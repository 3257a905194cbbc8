"""The mesh between three nodes in namespaces, on real WireGuard: what crosses the wire, and what an outsider reaches."""

import shlex
import shutil
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path

import pytest

from osvc_ha.cluster.mesh import FORMAT, PORT, Member, Mesh, NodeMesh, Stage
from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from tests.support.nodes import namespaces
from tests.support.nodes.namespaces import NETWORK, OUTSIDER, address_of

LACKING = [name for name in ("wg", "wireguard-go", "iptables-legacy", "nft", "tcpdump") if not shutil.which(name)]
WHY_NOT = namespaces.why_not() or (f"no {LACKING[0]}" if LACKING else "")
pytestmark = [pytest.mark.timeout(300), pytest.mark.skipif(bool(WHY_NOT), reason=WHY_NOT)]
OSVC_HA = str(Path(sys.executable).with_name("osvc-ha"))
NODES = ("n1", "n2", "n3")
AGENT, MEMBER, OWN = 1215, 5432, 8080
MARKER = b"a row that nobody on the way may read"
# Answers on all addresses with what it gets.
ECHO = f"""
import socket, socketserver, threading
class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        while data := self.request.recv(65536):
            self.request.sendall(data)
for port in {(AGENT, MEMBER, OWN)}:
    threading.Thread(target=socketserver.ThreadingTCPServer(("", port), Echo).serve_forever).start()
threading.Event().wait()
"""
FLUSH_ALL = "nft flush ruleset; iptables-legacy -t mangle -F"


class Lab:
    """addresses: the nodes' own in the cluster."""

    def __init__(self, machines, addresses):
        self.machines = machines
        self.addresses = addresses
        self._servers = []
        members = {}
        for name in NODES:
            machines.boot(name, namespaces.Contents())
            self.sh(name, f"ip route add default via {OUTSIDER}")
            self.sh(name, "test -e /dev/net/tun || { mkdir -p /dev/net; mknod /dev/net/tun c 10 200; }")
            self._servers.append(machines.spawn(name, [sys.executable, "-c", ECHO]))
            members[name] = Member(addresses[name], address_of(name), self.call(name, "mesh_tunnel.read_public_key(host)"))
            wait_until("the node's servers", lambda: self.reaches(name, "127.0.0.1", OWN), 30)  # noqa: B023
        self.mesh = Mesh(members, "10.213.0.0/24", stage=Stage.CLOSED)

    def close(self):
        self.machines.close()
        for server in self._servers:
            server.wait()

    def sh(self, name, line):
        return self.machines.shell(name, line).strip()

    def call(self, name, expression):
        imports = "from osvc_ha.host import Host; from osvc_ha.machine import firewall, mesh_tunnel; host = Host()"
        more = "from osvc_ha.cluster.node_ports import Restriction; from osvc_ha.admin.setup.mesh_steps import try_links"
        return self.sh(name, shlex.join([sys.executable, "-c", f"{imports}; {more}; print({expression})"]))

    def start(self, *names, **changes):
        """Store the mesh, and start it as a boot does."""
        self.mesh = replace(self.mesh, **changes)
        for name in names or NODES:
            record = FORMAT.dump(NodeMesh(self.mesh, name, ("eth0",), (f"{NETWORK}.0/24",)))
            self.sh(name, f"mkdir -p /etc/osvc_ha; printf %s {shlex.quote(record)} >/etc/osvc_ha/mesh.json; {OSVC_HA} start-mesh")

    def close_member(self, name, *admitted):
        self.call(name, f"firewall.close_ports([Restriction('lab', 'db', [{MEMBER}], {[*self.addresses.values(), *admitted]})], host)")

    def connect(self, source, address, port, seconds):
        with ThreadPoolExecutor(1, initializer=self.machines.join_network, initargs=(source,)) as inside:
            return inside.submit(socket.create_connection, (address, port), seconds).result()

    def reaches(self, source, address, port, seconds=1.0):
        with suppress(OSError), self.connect(source, address, port, seconds) as line:
            return echoes(line)
        return False

    def await_link(self, source, target):
        wait_until(f"{source} reaches {target}", lambda: self.reaches(source, self.addresses[target], AGENT), 40)

    def list_open(self, address):
        return [port for port in (AGENT, MEMBER, OWN) if self.reaches("switch", address, port)]

    @contextmanager
    def capturing(self, file, selection):
        """Record what the nodes' cables carry. A last packet of the outsider shows that all earlier ones are in the file."""
        argv = ["tcpdump", "-Z", "root", "-i", "bridge0", "--immediate-mode", "-U", "-w", file, f"({selection}) or udp port 9"]
        with subprocess.Popen(self.machines.outside(argv), stderr=subprocess.PIPE) as dump:
            try:
                assert b"listening" in dump.stderr.readline()
                yield
                Host().run(self.machines.outside(["bash", "-c", f"echo the-end >/dev/udp/{address_of('n1')}/9"]))
                wait_until("the capture's end", lambda: b"the-end" in file.read_bytes(), 20)
            finally:
                dump.terminate()


def echoes(line, text=MARKER):
    line.sendall(text)
    return line.makefile("rb").read(len(text)) == text


def hold_lab(addresses):
    machines = namespaces.Machines(len(NODES))
    try:
        found = Lab(machines, addresses)
    except BaseException:
        machines.close()
        raise
    yield found
    found.close()


@pytest.fixture
def new():
    """Nodes with addresses of the mesh."""
    yield from hold_lab({name: f"10.213.0.{name[1]}" for name in NODES})


@pytest.fixture
def existing():
    """Nodes that their cluster knows by their public addresses."""
    yield from hold_lab({name: address_of(name) for name in NODES})


@pytest.mark.parametrize("kind", ["new", "existing"])
def test_only_wireguard_crosses_the_wire_and_nothing_while_it_is_down(kind, request, tmp_path):
    """Also with an MTU of 1400, and a firewall that marks what it sends. The next start brings the traffic back."""
    lab = request.getfixturevalue(kind)
    for name in NODES:
        lab.sh(name, "ip link set eth0 mtu 1400; iptables-legacy -t mangle -A OUTPUT -p udp -j MARK --set-mark 7")
    lab.start()
    lab.await_link("n1", "n2")
    capture = tmp_path / "wire"
    with lab.capturing(capture, f"ip and not udp port {PORT} and not icmp"):
        with lab.connect("n1", lab.addresses["n2"], OWN, 20) as line:
            assert echoes(line, MARKER * 1000)
        lab.sh("n1", "ip link delete osvc-ha")
        assert not lab.reaches("n1", lab.addresses["n2"], OWN)
        lab.sh("n1", f"bash -c 'echo {MARKER.decode()} >/dev/udp/{lab.addresses['n2']}/1240' || true")
    packets = Host().run(["tcpdump", "-n", "-r", str(capture), "not udp port 9"]).out
    assert packets == "" and MARKER not in capture.read_bytes()
    lab.start("n1")
    lab.await_link("n1", "n2")


@pytest.mark.parametrize("kind", ["new", "existing"])
def test_an_outsider_reaches_no_agent_and_no_member_without_any_firewall(kind, request):
    """Not at the mesh's address either, to which a neighbour can send. The user's own port stays open, and a container gets in."""
    lab = request.getfixturevalue(kind)
    assert lab.list_open(address_of("n1")) == [AGENT, MEMBER, OWN]
    lab.start()
    lab.close_member("n1")
    Host().run(lab.machines.outside(["ip", "route", "add", "10.213.0.1", "via", address_of("n1")]))
    lab.sh("n1", FLUSH_ALL)
    assert lab.list_open(address_of("n1")) == [OWN]
    assert lab.list_open("10.213.0.1") == []
    lab.await_link("n2", "n1")
    assert lab.reaches("n2", lab.addresses["n1"], MEMBER)
    lab.sh("n1", "ip netns add box; ip link add box0 type veth peer name eth0 netns box; ip address add 172.17.0.1/16 dev box0")
    lab.sh("n1", "ip link set box0 up; ip -n box address add 172.17.0.2/16 dev eth0; ip -n box link set eth0 up")
    lab.sh(
        "n1",
        f"ip -n box route add default via 172.17.0.1; timeout 10 ip netns exec box bash -c ': >/dev/tcp/{lab.addresses['n1']}/{MEMBER}'",
    )


def test_a_client_that_is_named_gets_in_until_it_is_no_longer_named(new):
    """The routes follow the firewall's rules in both directions."""
    new.start()
    new.close_member("n1", OUTSIDER)
    assert new.list_open(address_of("n1")) == [MEMBER, OWN]
    new.close_member("n1")
    new.sh("n1", FLUSH_ALL)
    assert new.list_open(address_of("n1")) == [OWN]
    new.call("n1", "firewall.open_ports('db', host)")
    assert new.list_open(address_of("n1")) == [MEMBER, OWN]


def test_a_connection_outlives_each_stage_of_a_new_mesh(existing):
    """Also while the nodes are in different stages, and with the strict check of sources that ufw sets."""
    for name in NODES:
        existing.sh(name, "sysctl -q net.ipv4.conf.all.rp_filter=1")
    with existing.connect("n1", address_of("n2"), AGENT, 20) as line:
        for stage in Stage:
            for name in NODES:
                existing.start(name, stage=stage)
                assert echoes(line), (stage, name)
            assert existing.call("n1", f"try_links(host, {dict.fromkeys(NODES, OWN)}, 30)") == "{}"
    assert " dev osvc-ha " in existing.sh("n1", f"ip route get {address_of('n2')}")


def test_a_blocked_port_is_named_before_any_traffic_takes_the_tunnel(existing):
    """So a cluster that serves goes on serving."""
    for direction in ("INPUT -s", "OUTPUT -d"):
        existing.sh("n3", f"iptables-legacy -A {direction} {address_of('n1')} -p udp -j DROP")
    existing.start(stage=Stage.TRYING)
    existing.await_link("n1", "n2")
    faults = existing.call("n1", f"try_links(host, {dict.fromkeys(NODES, OWN)}, 8)")
    assert f"'n3': 'UDP port {PORT} of {address_of('n3')} does not answer" in faults and "n2" not in faults
    assert existing.reaches("n1", address_of("n3"), AGENT)


def test_a_node_behind_a_nat_and_one_with_a_new_address_are_reached(new):
    """n3 accepts only answers, and n2 moves. Neither needs a change of the stored mesh."""
    new.sh("n3", "iptables-legacy -A INPUT -i eth0 -m conntrack --ctstate NEW -j DROP")
    new.start()
    new.await_link("n1", "n3")
    new.await_link("n1", "n2")
    new.sh("n2", f"ip address flush dev eth0; ip address add {NETWORK}.22/24 dev eth0")
    new.await_link("n2", "n1")
    new.await_link("n1", "n2")


def test_a_removed_node_is_shut_out_and_gets_nothing(existing):
    """It keeps its key and its tunnel."""
    existing.start()
    existing.await_link("n3", "n1")
    members = {name: existing.mesh.members[name] for name in ("n1", "n2")}
    existing.start("n1", "n2", members=members, former={"n3": address_of("n3")})
    assert not existing.reaches("n3", address_of("n1"), AGENT)
    assert existing.machines.run("n1", ["ip", "route", "get", address_of("n3")]).code != 0
    assert "n3" not in existing.sh("n1", "cat /etc/hosts")
    existing.await_link("n1", "n2")


def test_with_an_own_vpn_traffic_stops_when_that_is_down(new):
    """The default route must not take over. Here the VPN is the kernel's VXLAN."""
    for name in NODES:
        other = address_of("n2" if name == "n1" else "n1")
        new.sh(name, f"ip link add own0 type vxlan id 7 remote {other} dstport 4789; ip address add 100.64.0.{name[1]}/24 dev own0")
        new.sh(name, "ip link set own0 up")
    new.addresses = {name: f"100.64.0.{name[1]}" for name in NODES}
    new.start(members={name: Member(address) for name, address in new.addresses.items()}, subnet="", vpn="own0")
    new.await_link("n1", "n2")
    assert new.list_open(address_of("n1")) == [MEMBER, OWN]
    new.sh("n1", "ip link delete own0")
    assert new.machines.run("n1", ["ip", "route", "get", "100.64.0.2"]).code != 0
