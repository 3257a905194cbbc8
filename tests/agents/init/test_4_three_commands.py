"""The README's commands lead from bare servers to a site with a name, HTTPS, backups and messages. Nothing else is typed."""

import shutil
import subprocess

import pytest
import yaml

from osvc_ha.lab.http_programs import find_traefik
from tests.soak.client import Client
from tests.soak.visitors.traefik import PROXY, route
from tests.soak.visitors.visits import BUILD_PROXY, CA
from tests.support.clusters.bare_lab import APT, NODES, name_logins
from tests.support.dns.dns_servers import ZONE
from tests.support.nodes.namespaces import address_of
from tests.support.sites import tally_site

pytestmark = [pytest.mark.only_on("3"), pytest.mark.timeout(2400)]
SYSTEM = "13"
NAME = f"tally.{ZONE}"


def write_project(lab):
    """It is the tally behind a Traefik that orders its certificate. Through wireguard-go, the probes of a Redis would fill two cores."""
    project = lab.home / "tally"
    project.mkdir()
    subprocess.run(["tar", "-xC", project], input=tally_site.pack_project(), check=True)
    document = yaml.safe_load((project / "compose.yaml").read_text())
    document["services"]["traefik"] = {**PROXY, "networks": ["default"]}
    document["services"]["front"]["labels"] = route("tally", NAME)
    document["volumes"]["acme"] = {}
    del document["services"]["redis"], document["volumes"]["redis"], document["services"]["app"]["environment"]["REDIS_HOST"]
    document["services"]["app"]["depends_on"].remove("redis")
    (project / "compose.yaml").write_text(yaml.safe_dump(document))
    (project / ".env").write_text("PASSWORD=of-this-project\n")
    shutil.copy(lab.home / "ca.pem", project)
    return project


def make_images(lab, project):
    """A registry would have them."""
    shutil.copytree(project, lab.file("n1", "/root/images"))
    shutil.copy(find_traefik(), lab.file("n1", "/root/traefik"))
    lab.shell("n1", f"{APT} install postgresql-17 busybox-static; /root/images/make-images; {APT} purge --autoremove postgresql-17 -y")
    lab.shell("n1", f"({BUILD_PROXY.format('traefik')}) </root/traefik")


def await_site(lab, *nodes):
    """Each of these nodes answers with a certificate that a visitor trusts, and the name leads to no other."""
    lab.await_name(NAME, *nodes)
    for node in nodes:
        visit = f"curl -fsS -m 5 --cacert ~/root.pem --resolve {NAME}:443:{address_of(node)} https://{NAME}/alive"
        lab.wait(f"HTTPS through {node}", lambda: lab.type_on_laptop(visit).out == "alive")  # noqa: B023


def test_two_commands_on_the_laptop_protect_a_site(servers, tmp_path):
    """Then the application's node loses power: the name leaves it, HTTPS goes on, and a message tells of it."""
    lab = servers
    domain = lab.serve_domain(ZONE)
    messages, inbox = lab.serve_inbox()
    assert lab.serve_certificates() == CA
    project = write_project(lab)
    lab.run_on_laptop(f"osvc-ha init {name_logins(*NODES)} {domain} {inbox} --yes")
    make_images(lab, project)
    printed = lab.run_on_laptop(f"cd ~/tally; osvc-ha --host {name_logins('n1')} import compose --yes")
    assert "tally runs revision 1" in printed and "is complete" in printed
    await_site(lab, *NODES)
    lab.await_serving()
    (lost,) = lab.cluster("n1").object("tally/svc/app").placed()
    others = tuple(node for node in NODES if node != lost)
    client = lab.go_outside(Client, tmp_path / "client.log", others)
    lab.wait("writes", client.is_served)
    messages.clear()
    lab.cut_power(lost)
    await_site(lab, *others)
    lab.wait("writes", client.is_served)
    assert lab.go_outside(client.count_new_losses)["postgres"] == 0
    client.stop()
    lab.wait("the message", lambda: any(lost.encode() in message for message in messages))
    lab.boot(lost)
    await_site(lab, *NODES)
    lab.await_serving()


def test_a_new_node_gets_the_certificate_and_the_name(servers):
    """It replaces the node on which the project was imported."""
    lab = servers
    lab.unpack("n4")
    lab.cut_power("n1")
    lab.wait("n1 is missed", lambda: "n1" not in lab.cluster("n2").alive())
    lab.run_on_laptop(f"osvc-ha --host {name_logins('n2')} replace-node n1 {name_logins('n4')} --yes")
    await_site(lab, "n2", "n3", "n4")
