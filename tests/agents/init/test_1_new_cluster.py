"""From three bare servers to a project that outlives them, by the commands of docs/servers.md on a laptop."""

import asyncio
import shlex
import shutil
import subprocess
import time

import pytest

from osvc_ha.cluster.mesh import PORT
from tests.soak.client import Client
from tests.support.clusters.bare_lab import APT, NODES, name_logins
from tests.support.nodes.namespaces import NETWORK, address_of
from tests.support.sites import tally_site

pytestmark = [pytest.mark.only_on("3"), pytest.mark.timeout(2400)]
SYSTEM = "13"
INIT = f"osvc-ha init {name_logins(*NODES)}"
SSH = 22
HOLD_APT = (
    "import fcntl, time; fcntl.lockf(lock := open('/var/lib/dpkg/lock-frontend', 'w'), fcntl.LOCK_EX); print(flush=True); time.sleep(999)"
)


def scan_ports(lab, node, ports):
    """Return the TCP ports that take the outsider's connection."""

    async def is_open(port):
        try:
            _, writer = await asyncio.wait_for(asyncio.open_connection(address_of(node), port), 2)
        except OSError:
            return False
        writer.close()
        return True

    async def scan():
        return [port for port, found in zip(ports, await asyncio.gather(*map(is_open, ports))) if found]

    return lab.go_outside(asyncio.run, scan())


def list_listening(lab, node):
    """No other port could take a connection."""
    return sorted({int(line.split()[3].rpartition(":")[2]) for line in lab.shell(node, "ss -Hltn").splitlines()} | {tally_site.PORT})


def start_client(lab, tmp_path, nodes):
    return lab.go_outside(Client, tmp_path / "client.log", nodes)


def test_init_outlasts_each_obstacle_and_each_kill(servers):
    """n1 has a locked apt, n2 ufw, n3 an MTU of 1400, and a firewall stands between n1 and n3."""
    lab = servers
    lab.shell("n2", f"{APT} update && {APT} install ufw && ufw allow 22/tcp && ufw --force enable")
    lab.shell("n3", "ip link set eth0 mtu 1400")
    for node, other in (("n1", "n3"), ("n3", "n1")):
        lab.shell(node, f"ip rule add pref 10 to {address_of(other)} ipproto 17 blackhole")
    assert "nothing was changed" in lab.type_on_laptop(INIT).out
    holder = [shutil.which("python3", path="/usr/bin"), "-c", HOLD_APT.replace("/var", str(lab.file("n1", "/var")))]
    with subprocess.Popen(holder, stdout=subprocess.PIPE) as upgrade:
        upgrade.stdout.readline()
        with subprocess.Popen([*lab.laptop, *INIT.split(), "--yes"], stdin=subprocess.DEVNULL) as init:
            lab.wait("apt waits", lambda: not lab.machines.run("n1", ["grep", "-qi", "lock", "/var/cache/osvc_ha/apt.log"]).code)
            init.kill()
        upgrade.kill()
    blocked = lab.type_on_laptop(f"{INIT} --yes")
    assert blocked.code == 5 and f"n1 does not reach n3: UDP port {PORT} of {address_of('n3')} does not answer" in blocked.err, blocked
    for node in ("n1", "n3"):
        lab.shell(node, "ip rule del pref 10")
    for step in ("starting the cluster", "n2: joining", "n3: joining", "checking the settings", "proof"):
        lab.kill_at(f"{INIT} --yes", step, seconds=1.5)
    messages, option = lab.serve_inbox()
    printed = lab.run_on_laptop(f"{INIT} --yes {option}")
    assert "the cluster is ready" in printed and b"This is a test" in messages[0]
    assert lab.status("n2")[1]["services"] == {}
    assert "nothing is missing" in lab.run_on_laptop(INIT)
    assert "the cluster is ready" in lab.shell("n2", "osvc-ha init --yes")


def test_only_wireguard_passes_between_the_nodes(servers, tmp_path):
    """During an import from the laptop, writes, its first backup and a failover."""
    lab = servers
    project = lab.home / "My Tally"
    project.mkdir()
    subprocess.run(["tar", "-xC", project], input=tally_site.pack_project(), check=True)
    (project / ".env").write_text("PASSWORD=the-marker-of-this-project\n")
    # A registry would have these images.
    shutil.copytree(project, lab.file("n1", "/root/images"))
    lab.shell("n1", f"{APT} install postgresql-17 busybox-static; /root/images/make-images; {APT} purge --autoremove postgresql-17 -y")
    nodes = f"{NETWORK}.0/29"
    capture = ["tcpdump", "-Z", "root", "-i", "bridge0", "-U", "-w", tmp_path / "wire", f"ip and src net {nodes} and dst net {nodes}"]
    with subprocess.Popen(lab.machines.outside(capture), stderr=subprocess.PIPE) as dump:
        try:
            dump.stderr.readline()
            printed = lab.run_on_laptop(f"cd {shlex.quote(str(project))}; osvc-ha --host {name_logins('n1')} import compose --yes")
            assert "mytally runs revision 1" in printed and "is complete" in printed
            client = start_client(lab, tmp_path, ("n2", "n3"))
            lab.wait("writes", client.is_served)
            for node in NODES:
                lab.shell(node, "nft flush ruleset" if node == "n3" else "true")
                assert set(scan_ports(lab, node, list_listening(lab, node))) - {tally_site.PORT} == {SSH}
            lab.await_serving()
            lab.cut_power("n1")
            lab.wait("the failover", lambda: "n1" not in lab.cluster("n2").alive() and client.is_served())
            assert lab.go_outside(client.count_new_losses)["postgres"] == 0
            client.stop()
        finally:
            dump.terminate()
    others = subprocess.run(
        ["tcpdump", "-nr", tmp_path / "wire", f"not udp port {PORT}"], capture_output=True, text=True, check=True
    ).stdout
    wire = (tmp_path / "wire").read_bytes()
    assert others == "" and len(wire) > 1 << 20 and b"the-marker" not in wire and b"mytally" not in wire
    refused = lab.type_on_laptop(f"cd {shlex.quote(str(project))}; osvc-ha --host {name_logins('n2')} import compose --yes")
    assert refused.code == 4 and "osvc-ha update mytally" in refused.err


def test_a_dead_node_is_replaced_under_a_writing_client(servers, tmp_path):
    """When the old one boots again, its keys open nothing. Its own ports are closed throughout that boot."""
    lab = servers
    lab.unpack("n4")
    client = start_client(lab, tmp_path, ("n2", "n3"))
    lab.wait("writes", client.is_served)
    began = time.monotonic()
    lab.run_on_laptop(f"osvc-ha --host {name_logins('n2')} replace-node n1 {name_logins('n4')} --yes")
    print("gaps:", [round(end - start, 1) for start, end in client.list_gaps(began)])
    assert lab.go_outside(client.count_new_losses) == {"postgres": 0, "redis": 0, "folder": 0}
    client.stop()
    code, status = lab.status("n4")
    assert code == 0 and sorted(status["nodes"]) == ["n2", "n3", "n4"] and {store["in_sync"] for store in status["stores"]} == {3}
    ports = list_listening(lab, "n2")
    lab.boot("n1")
    found = set()
    while lab.machines.run("n1", ["systemctl", "is-active", "opensvc-server"]).code or not found:
        found.update(scan_ports(lab, "n1", ports))
    assert found - {tally_site.PORT} == {SSH}
    login = ["ssh", "-o", "BatchMode=yes", "-o", "StrictHostKeyChecking=no", "-i", "/root/.ssh/opensvc", address_of("n2"), "true"]
    assert "Permission denied" in lab.machines.run("n1", login).err
    assert lab.machines.run("n1", ["ping", "-c", "3", "-W", "1", "n2"]).code != 0
    lab.cut_power("n1")


def test_a_living_node_hands_over_to_its_successor(servers, tmp_path):
    """The command runs on a node, which has the laptop's key for the new server."""
    lab = servers
    refused = lab.osvc_ha("n4", "remove-node", "n3", "--yes")
    assert refused.code == 4 and "add a server first" in refused.err
    lab.unpack("n5")
    for name in ("id_ed25519", "known_hosts"):
        with lab.file("n4", f"/root/.ssh/{name}").open("a") as file:
            file.write((lab.home / ".ssh" / name).read_text())
    lab.shell("n4", "chmod 600 /root/.ssh/id_ed25519")
    client = start_client(lab, tmp_path, ("n4",))
    lab.wait("writes", client.is_served)
    done = lab.osvc_ha("n4", "replace-node", "n2", name_logins("n5"), "--yes", seconds=1800)
    print(done.err, done.out)
    assert done.code == 0
    lab.wait("writes", client.is_served)
    assert lab.go_outside(client.count_new_losses) == {"postgres": 0, "redis": 0, "folder": 0}
    client.stop()
    lab.await_serving("n5")
    assert sorted(lab.status("n5")[1]["nodes"]) == ["n3", "n4", "n5"]
    assert lab.shell("n2", "docker ps -q; ip rule list table 1239; ls /etc/osvc_ha/mesh.* /root/.ssh/opensvc 2>/dev/null; true") == ""
