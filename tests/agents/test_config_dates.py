"""After a clock was set back, the configs have dates in the future. The agents keep the copy with the latest date."""

import json
import shlex
import sys
import time

import pytest

from osvc_ha.cluster.agent_words import spelled
from tests.support.clusters.agent_lab import OSVC_HA
from tests.support.clusters.ha_lab import HaLab

pytestmark = pytest.mark.timeout(600)
PRELUDE = """
from osvc_ha.agents.om import Om
from osvc_ha.plugins.findings import Change
from osvc_ha.admin.doctor.fixing import Fix, make
from osvc_ha.host import Host
from osvc_ha.agents.orders import Orders

def install(mark):
    Orders(90, print, Host()).stop_and_configure("prod/svc/dated", {"DEFAULT": {"nodes": "n1 n2 n3"}, "env": {"mark": mark}})
"""


@pytest.fixture
def nodes(agent, bench):
    """No other file gets this cluster: its changes would be undone."""
    return bench.take(f"dates {agent.version}", lambda: HaLab(agent), HaLab.open_ssh)


def call(nodes, code):
    nodes.shell("n1", shlex.join([sys.executable, "-c", PRELUDE + code]))


def date_ahead(nodes, file):
    """The agents copy the date along with the change."""
    nodes.shell("n2", f"cp -p {file} {file}~ && echo '#ahead' >>{file}~ && touch -d '+1 hour' {file}~ && mv {file}~ {file}")
    nodes.wait("the date on all nodes", lambda: all_have(nodes, file, "#ahead"))


def all_have(nodes, file, text):
    return all(text in nodes.shell(name, f"cat {file}; true") for name in nodes.names)


def test_the_doctor_names_the_file_on_another_node(nodes):
    """Not node.conf, which no agent copies."""

    def finding():
        checks = json.loads(nodes.osvc_ha("n3", "doctor", "--format=json", seconds=120).out)["checks"]
        return next(one for one in checks if one["name"] == "config dates")

    nodes.shell("n3", "touch -d '+2 hours' /etc/opensvc/node.conf")
    assert finding()["verdict"] == "ok"
    date_ahead(nodes, "/etc/opensvc/cluster.conf")
    found = finding()
    assert found["verdict"] == "warn" and "/etc/opensvc/cluster.conf is dated" in str(found)
    assert nodes.shell("n3", found["fix"]).split() == ["/etc/opensvc/cluster.conf"]


def test_a_keyword_of_the_cluster_reaches_all_nodes(nodes):
    """First as the installer sets it, then as the doctor does. The file has its date from the test before."""
    file = "/etc/opensvc/cluster.conf"
    assert all_have(nodes, file, "#ahead")
    call(nodes, f"Om({nodes.agent.version!r}, 'om', Host()).set_cluster({{'node.loc_city': 'Lyon'}})")
    nodes.wait("the keyword on all nodes", lambda: all_have(nodes, file, "Lyon"))
    command = spelled(nodes.agent.version, "cluster_set", "node.loc_city=Porto")
    call(nodes, f"assert not make(Fix('city', (Change(command={command!r}),)), Host(), print).error")
    nodes.wait("the doctor's keyword on all nodes", lambda: all_have(nodes, file, "Porto"))


def test_an_import_replaces_a_service_on_all_nodes(nodes):
    """The copies are equal, too, when the old one has come back."""
    file = "/etc/opensvc/namespaces/prod/svc/dated.conf"
    call(nodes, "install('first')")
    date_ahead(nodes, file)
    call(nodes, "install('second')")
    assert all_have(nodes, file, "second")


@pytest.mark.only_on("3")
def test_a_new_password_reaches_all_agents(nodes):
    """With the old password in one agent, no server would start again on its node."""
    path = "prod/svc/ahead"
    nodes.deploy(path, "redis", "")
    ahead = int(time.time()) + 3600
    for node in nodes.names:
        nodes.shell(node, f"touch -c -d @{ahead} /etc/opensvc/namespaces/prod/sec/ahead-osvc-ha.conf")
    nodes.shell("n1", f"umask 077; echo rotated >/run/new; {OSVC_HA} rotate-password {path} --new /run/new --finish --yes")
    assert [nodes.shell(node, f"{OSVC_HA} password {path}") for node in nodes.names] == ["rotated\n"] * 3
