"""Ubuntu servers with passwords and their owner's VPN become a cluster, which gets a fourth node and loses one."""

import os
import pty
import re
import subprocess

import pytest

from tests.soak.client import Client
from tests.support.clusters.bare_lab import NODES, name_logins
from tests.support.dns.dns_servers import ZONE
from tests.support.nodes.namespaces import address_of
from tests.support.sites import tally_site

pytestmark = [pytest.mark.only_on("3"), pytest.mark.timeout(2400)]
SYSTEM = "24.04"
INIT = f"osvc-ha init {name_logins(*NODES)} --yes"
NAME = f"tally.{ZONE}"
PASSWORD = "from the provider's mail"
QUESTION = re.compile(rb"(Trust it\?|Password of|Where should messages).*: $")
FAILS_ONCE = "/etc/systemd/system/opensvc-server.service.d/once.conf"
# It takes the order, and does nothing. A script would count as agent 2.1.
LAZY_AGENT = 'int main(int count, char **words) { return count > 2 && !strcmp(words[2], "switch") ? 0 : execv("/usr/bin/om.real", words); }'


def connect_vpn(lab, name, others):
    lab.install_own(name, "wireguard-go", "wireguard-tools")
    lab.shell(name, "ip link add own0 type wireguard || systemd-run -p Type=forking $(command -v wireguard-go wireguard) own0")
    lab.shell(name, "wg genkey | wg set own0 listen-port 51820 private-key /dev/stdin")
    lab.shell(name, f"ip address add 100.64.0.{name[1:]}/24 dev own0; ip link set own0 up")
    for other in others:
        for here, there in ((name, other), (other, name)):
            key = lab.shell(there, "wg show own0 public-key").strip()
            lab.shell(here, f"wg set own0 peer {key} endpoint {address_of(there)}:51820 allowed-ips 100.64.0.{there[1:]}")


def type_at_terminal(lab, line, answers):
    """Return what the terminal has shown. answers: the beginning of a question -> what is typed."""
    terminal, device = pty.openpty()
    shown = b""
    with subprocess.Popen([*lab.laptop, "setsid", "--ctty", "--wait", "sh", "-c", line], stdin=device, stdout=device, stderr=device) as run:
        os.close(device)
        with open(terminal, "r+b", buffering=0) as screen:
            while chunk := read_screen(screen):
                print(chunk.decode(), end="", flush=True)
                shown += chunk
                if asked := QUESTION.search(shown):
                    screen.write(f"{answers[asked[1].decode()]}\n".encode())
    assert run.returncode == 0
    return shown.decode()


def read_screen(screen):
    """A terminal ends with an error."""
    try:
        return screen.read(4096)
    except OSError:
        return b""


def test_init_asks_what_it_needs_and_takes_the_vpn(servers):
    """The laptop has never met n3, which knows only a password. The first start of n2's agent fails."""
    lab = servers
    for place, name in enumerate(NODES):
        connect_vpn(lab, name, NODES[:place])
    lab.file("n2", FAILS_ONCE).parent.mkdir()
    lab.file("n2", FAILS_ONCE).write_text("[Service]\nExecStartPre=/bin/sh -c '! mkdir /root/has-failed'\n")
    lab.shell("n3", f'echo "root:{PASSWORD}" | chpasswd; mv /root/.ssh/authorized_keys /root/keys')
    lab.shell("n3", "echo PermitRootLogin yes >>/etc/ssh/sshd_config; systemctl restart ssh")
    lab.run_on_laptop(f"ssh-keygen -f ~/.ssh/known_hosts -R {address_of('n3')}")
    answers = {"Trust it?": "y", "Password of": PASSWORD, "Where should messages": ""}
    shown = type_at_terminal(lab, f"{INIT} --vpn own0 {lab.serve_domain(ZONE)}", answers)
    assert all(question in shown for question in answers) and PASSWORD not in shown
    assert "the cluster is ready: n1 (100.64.0.1), n2 (100.64.0.2), n3 (100.64.0.3), connected by own0" in shown
    assert "osvc-ha" not in lab.shell("n1", "ip link")
    assert lab.file("n2", "/root/has-failed").exists()
    lab.shell("n3", "cat /root/keys >>/root/.ssh/authorized_keys")


def test_a_wrong_dns_key_replaces_no_good_one(servers):
    """The command says so, and does not end with 0."""
    lab = servers
    (lab.home / "wrong").write_text("hmac-sha256:osvc-ha:d3Jvbmcga2V5\n")
    done = lab.type_on_laptop(f"{INIT} --domain {ZONE} --dns-server {lab.dns.server} --dns-key ~/wrong")
    assert done.code and f"! {ZONE}: its names do not follow" in done.out and "d3Jvbmcga2V5" not in done.out + done.err, done
    assert lab.shell("n2", "cat /etc/osvc_ha/credentials/dns.*") == (lab.home / "tsig").read_text()


def test_an_agent_that_behaves_differently_is_named(servers):
    """The proof's service does not stay."""
    lab = servers
    subprocess.run(["tcc", "-w", "-o", lab.file("n1", "/root/om"), "-"], input=LAZY_AGENT, text=True, check=True)
    lab.shell("n1", "rm /var/lib/osvc_ha/proven; mv /usr/bin/om /usr/bin/om.real; install /root/om /usr/bin/om")
    done = lab.type_on_laptop(INIT)
    lab.shell("n1", "mv /usr/bin/om.real /usr/bin/om")
    assert done.code and re.search(r"agent \S+ is unsupported: osvc_ha assumes that a switch moves a service to n\d, but", done.err), done
    assert "proof" not in str(lab.status("n2")[1]["services"])


def test_one_import_gives_a_site_its_name_and_its_backup(servers):
    """Ubuntu has PostgreSQL 16, of which the project's image is made."""
    lab = servers
    project = lab.home / "tally"
    for folder in (project, lab.file("n1", "/root/images")):
        folder.mkdir()
        subprocess.run(["tar", "-xC", folder], input=tally_site.pack_project(), check=True)
    (project / ".env").write_text("PASSWORD=of-this-project\n")
    lab.install_own("n1", "postgresql-16", "busybox-static")
    lab.shell("n1", "cd /root/images; sed -i s,/17/,/16/,g *-images; ./make-images && systemctl mask --now postgresql@16-main")
    printed = lab.run_on_laptop(f"cd ~/tally; osvc-ha --host {name_logins('n1')} import compose --name {NAME} --yes")
    assert "tally runs revision 1" in printed and "is complete" in printed
    lab.await_name(NAME, *NODES)


def test_a_node_is_added_and_another_one_is_removed(servers, tmp_path):
    """Each by one command, under a writing client."""
    lab = servers
    lab.unpack("n4")
    connect_vpn(lab, "n4", NODES)
    client = lab.go_outside(Client, tmp_path / "client.log", ("n2", "n3"))
    lab.wait("writes", client.is_served)
    lab.run_on_laptop(f"osvc-ha --host {name_logins('n2')} add-node {name_logins('n4')} --yes")
    lab.await_name(NAME, *NODES, "n4")
    lab.run_on_laptop(f"osvc-ha --host {name_logins('n2')} remove-node n1 --yes")
    lab.await_name(NAME, "n2", "n3", "n4")
    lab.wait("writes", client.is_served)
    assert lab.go_outside(client.count_new_losses) == {"postgres": 0, "redis": 0, "folder": 0}
    client.stop()
    lab.await_serving("n4")
    assert sorted(lab.status("n4")[1]["nodes"]) == ["n2", "n3", "n4"]
