"""A cluster that was made by hand, at its public addresses, gets the mesh while it serves."""

import pytest

from tests.support.calls.pasted import blocks
from tests.support.clusters.bare_lab import NODES, name_logins
from tests.support.nodes.namespaces import NETWORK, address_of

pytestmark = [pytest.mark.only_on("3"), pytest.mark.timeout(2400)]
SYSTEM = "12"
INIT = f"osvc-ha init {name_logins(*NODES)} --yes"
NAMES = "".join(f"{address_of(name)} {name}\\n" for name in NODES)
# A line for each write that Redis has acknowledged.
WRITE = "export REDISCLI_AUTH=$(osvc-ha password prod/svc/redis); until test -e /root/end; do redis-cli -h n2 incr count; sleep 0.1; done"


def test_the_members_keep_their_addresses_and_their_writes(servers):
    """Its sshd refuses root, so the laptop uses sudo, and the nodes get their exception."""
    lab = servers
    lab.kill_at(INIT, "connecting")
    for name in NODES:
        lab.shell(name, f"flock /run/osvc-ha-init.lock true; sed -i /^127.0.1.1/d /etc/hosts; printf '{NAMES}' >>/etc/hosts")
        assert not lab.file(name, "/etc/osvc_ha/mesh.json").exists()
        lab.shell(name, "systemctl unmask opensvc-server; systemctl enable --now opensvc-server; docker compose version")
        lab.shell(name, "useradd -m admin; cp -r /root/.ssh /home/admin; chown -R admin /home/admin; usermod -p '*' admin")
        lab.shell(name, "echo 'admin ALL=NOPASSWD: ALL' >/etc/sudoers.d/admin; echo PermitRootLogin no >>/etc/ssh/sshd_config")
        lab.shell(name, "systemctl reload ssh")
    steps = [block for block in blocks("3") if not block.why_not]
    lab.paste(steps, "1. The agent", "2. osvc_ha", "3. Redis")
    writer = lab.machines.open_pipes("n1", ["sh", "-c", WRITE])
    printed = lab.run_on_laptop(INIT.replace("root@", "admin@"))
    lab.shell("n1", "touch /root/end")
    answers = writer.communicate()[0].split()
    assert len(answers) > 50 and answers == [b"%d" % number for number in range(1, len(answers) + 1)]
    assert f"n2 ({address_of('n2')})" in printed and " dev osvc-ha " in lab.shell("n1", f"ip route get {address_of('n2')}")
    lab.await_serving()


def test_a_node_comes_back_with_another_public_address(servers):
    """The cluster goes on by itself, and a repeated `init` tells the others and DNS."""
    lab = servers
    lab.shut_down("n3")
    lab.machines.addresses["n3"] = moved = f"{NETWORK}.33"
    lab.boot("n3")
    lab.await_serving("n1")
    lab.run_on_laptop(f"ssh -o StrictHostKeyChecking=accept-new admin@{moved} true")
    lab.run_on_laptop(INIT.replace("root@", "admin@").replace(address_of("n3"), moved))
    assert f"{moved}:1239" in lab.shell("n2", "wg show osvc-ha endpoints") and moved in lab.shell("n1", "cat /etc/osvc_ha/mesh.json")
    assert lab.shell("n3", "om node config get --kw labels.osvc_ha_public_address").strip() == moved
