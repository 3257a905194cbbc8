"""`osvc-ha create` of MongoDB, DNS and a second ingress, and bindings from another namespace, on the real agents."""

import re
import sys
from urllib.parse import urlsplit

import pytest

from osvc_ha.cluster.agent_words import spelled
from osvc_ha.lab.mongo_program import find_mongod, why_no_mongod
from tests.support.clusters.agent_lab import OSVC_HA
from tests.support.clusters.ha_lab import TEMPLATES, HaLab
from tests.support.dns.dns_servers import ZONE
from tests.support.dns.outside_knot import DOMAIN, outside_knot
from tests.support.inputs.planted import until
from tests.support.nodes import containers
from tests.support.nodes.namespaces import OUTSIDER

pytestmark = [pytest.mark.only_on("3"), pytest.mark.timeout(900), pytest.mark.skipif(bool(why_no_mongod()), reason=why_no_mongod())]
MONGO = "data/svc/mongo"
BIND = f"--env osvc.bind.mongodb={MONGO}"
# It prints its database's name, and how often it has run.
COUNT = f"""{sys.executable} -c "import os, pymongo; d = pymongo.MongoClient(os.environ['MONGODB_URL']).get_database()
d.runs.insert_one({{}}); print(d.name, d.runs.count_documents({{}}))"
"""
PROCESS = """[app#2main]
type = forking
start = /bin/sh /root/count
stop = /bin/rm -f /run/count
check = /bin/test -s /run/count
shared = true

"""


def create_mongo(lab):
    lab.open_ssh()
    values = f"--env mongod={find_mongod()} --env cache_mb=256 --env oplog_mb=990 --env osvc.allow_bind=prod"
    create = f"{OSVC_HA} create mongodb {MONGO} {values} --yes"
    assert "members need host names" in lab.shell("n1", f"! {create} 2>&1")
    create += " --env allow_addresses=true"
    assert "n3: there is no account absent" in lab.shell("n1", f"! {create} --env account=absent 2>&1")
    assert not lab.cluster("n1").objects
    assert lab.shell("n1", f"{create} --env account=nobody").startswith("mongodb://")


@pytest.fixture
def lab(agent, bench):
    return bench.take(f"create {agent.version}", lambda: HaLab(agent), create_mongo)


def test_a_process_has_its_login_on_each_node(lab):
    """It reads the file `env`. A move to another node keeps its database."""
    for node in lab.names:
        lab.file(node, "/root/count").write_text(f"export $(cat /run/osvc_ha/applications/prod.job/env); exec >/run/count\n{COUNT}")
    template = lab.shell("n1", f"cat {TEMPLATES}/{lab.agent.version}/app.conf")
    lab.file("n1", "/root/job.conf").write_text(re.sub(r"(?ms)^\[container#.*?^(?=\[)", PROCESS, template))
    lab.make("prod/svc/job", "/root/job.conf", f"{BIND} --env engine=none --env osvc.l4.enable=false")
    until("the process", lambda: lab.placed("prod/svc/job") == ("n1",))
    name, runs = lab.shell("n1", "cat /run/count").split()
    lab.order("n1", "switch", 90, path="prod/svc/job", to="n2")
    assert (name, lab.shell("n2", "cat /run/count")) == ("prod_job", f"prod_job {int(runs) + 1}\n")


@pytest.mark.skipif(bool(containers.why_not()), reason=containers.why_not())
def test_a_container_of_podman_reaches_mongodb_by_its_usual_name(lab):
    """Also after a move. A purge removes the network."""
    for node in ("n1", "n2"):
        containers.configure(lab.machines, node)
        lab.shell(node, containers.web_image("podman", "localhost/shop:1"))
    values = f"{BIND} --env engine=podman --env image=localhost/shop:1 --env 'nodes=n1 n2'"
    mounts = f"--env 'container_mounts=/usr:/usr:ro {sys.prefix}:{sys.prefix}:ro'"
    assert "n2: `docker version` fails" in lab.shell("n1", f"! {OSVC_HA} create app prod/svc/shop --env image=shop:1 --yes 2>&1")
    port = lab.shell("n1", f"{OSVC_HA} create app prod/svc/shop {values} {mounts} --yes", 300).split()[-1]
    until("the container", lambda: lab.placed("prod/svc/shop") == ("n1",))
    inside = "podman exec prod..shop.container.1main"
    assert lab.shell("n1", f"{inside} {COUNT}") == "prod_shop 1\n"
    lab.order("n1", "switch", 90, path="prod/svc/shop", to="n2")
    assert lab.shell("n2", f"{inside} {COUNT}") == "prod_shop 2\n"
    assert "@mongodb:27017/" in lab.shell("n3", f"curl -sf --retry 5 --retry-all-errors http://n3:{port}/run/bindings/mongodb/uri")
    lab.order("n1", "purge", 90, path="prod/svc/shop")
    until("no network", lambda: "shop" not in lab.shell("n2", "ip netns; ls /var/lib/opensvc/cni/net.d"), 60)


def test_dns_gets_the_nodes_of_the_ingress(lab):
    """The ingress is in another namespace."""
    with outside_knot(lab.machines, 5300) as (knot, key):
        for node in lab.names:
            lab.shell(node, f"umask 077; echo '{key}' >/root/tsig")
            lab.order(node, "label", key="osvc_ha_public_address", value=lab.machines.addresses[node])
        values = f"domain={DOMAIN} zone={ZONE} provider=rfc2136 server={OUTSIDER}:5300 tsig_key_file=/root/tsig allow_private=true"
        lab.shell("n1", f"{OSVC_HA} create dns prod/svc/dns --env {' --env '.join(values.split())} --env 'global=*=round-robin' --yes")
        until("three addresses", lambda: len(knot.addresses("any")) == 3, 60)
        lab.order("n1", "purge", 90, path="prod/svc/dns")


def test_a_second_ingress_serves_its_own_address(lab):
    """It is refused until the first one has left that address. The first one goes on."""
    lab.shell("n1", "ip address add 10.78.0.1/32 dev lo")
    create = f"{OSVC_HA} create ingress prod/svc/second --env nodes=n1 --env bind=10.78.0.1 --yes"
    assert "has bind=* on n1" in lab.shell("n1", f"! {create} 2>&1")
    lab.shell("n1", spelled(lab.agent.version, "service_set", f"env.bind@n1={lab.machines.addresses['n1']}", path="data/svc/ingress"))
    until("the address is free", lambda: "0.0.0.0:17017" not in lab.shell("n1", "ss -Hltn"), 60)
    lab.shell("n1", create)
    url = lab.shell("n1", f"{OSVC_HA} url {MONGO} --password").strip().replace("/?", "/test?authSource=admin&")
    [pid] = set(re.findall(r'"haproxy",pid=(\d+)', lab.shell("n1", f"ss -Hltnp src 10.78.0.1:{urlsplit(url).port}")))
    assert "second" in lab.shell("n1", f"ps -o args= {pid}")
    for runs, address in enumerate(("10.78.0.1", lab.machines.addresses["n1"]), 1):
        assert lab.shell("n1", f"MONGODB_URL='{re.sub('@[^:]*', f'@{address}', url)}' {COUNT}").endswith(f" {runs}\n")
    lab.order("n1", "purge", 90, path="prod/svc/second")
