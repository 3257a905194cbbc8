"""The audit's remedies are pasted on the real agents. Then the risk is tried: a backup is taken, a link breaks, a node loses power."""

import json
import shutil
import tempfile
from functools import partial
from pathlib import Path

import pytest

from osvc_ha.machine.parallel import of_each
from tests.support.clusters.agent_lab import OSVC_HA
from tests.support.clusters.ha_lab import HaLab
from tests.support.clusters.opensvc2 import NO_SYNC
from tests.support.inputs.planted import plant, until
from tests.support.nodes import containers

pytestmark = pytest.mark.timeout(900)
PG, REDIS = "prod/svc/pg", "prod/svc/redis"
SHOP, INGRESS = "prod/svc/shop", "prod/svc/ingress"
# Only n1 has its image, its network and its file. Nobody has made its secret.
SHOP_CONF = """[DEFAULT]
nodes = n1 n2
orchestrate = ha

[container#1]
type = docker
image = localhost/shop
shared = true
start_timeout = 30s
run_args = --net front
volume_mounts = /etc/shop.ini:/shop.ini:ro
secrets_environment = TOKEN=keys/token
"""


@pytest.fixture
def lab(agent, bench):
    yield bench.take(f"remedies {agent.version}", lambda: HaLab(agent), HaLab.open_ssh)
    bench.clear()


@pytest.fixture
def share():
    """A folder that all nodes have, as a network mount would be."""
    with tempfile.TemporaryDirectory(prefix="osvc-ha-", dir="/srv") as folder:
        shutil.chown(folder, "postgres")
        yield Path(folder)


def find(lab, wanted):
    return list(filter(wanted, json.loads(lab.osvc_ha("n1", "audit", "--format=json", seconds=120).out)["findings"]))


def paste_remedy(lab, cause, **placeholders):
    remedies = {finding["remedy"] for finding in find(lab, lambda finding: cause in finding["cause"])}
    assert remedies, cause
    for remedy in remedies:
        for placeholder, value in placeholders.items():
            remedy = remedy.replace(placeholder, str(value))
        lab.shell("n1", remedy, 600)
    until(f"an audit without {cause}", lambda: not find(lab, lambda finding: cause in finding["cause"]), 60)


@pytest.mark.only_on("3")
def test_after_the_remedies_the_agent_s_task_leaves_backups_outside_of_the_node(lab, share):
    """One remedy can bring the next finding up."""
    for kind, path in (("postgres", PG), ("redis", REDIS)):
        lab.shell("n1", f"{OSVC_HA} create {kind} {path} --yes", 600)
    (share / "upload").write_text(f'#!/bin/sh\ncp "$1" {share}\n')
    (share / "upload").chmod(0o755)
    for cause in ("no scheduled backup", "each backup exists only"):
        paste_remedy(lab, cause, PROGRAM=share / "upload")
    assert not find(lab, lambda finding: "backup" in finding["cause"])
    for node in lab.names:
        lab.shell(node, " && ".join(f"om {path} instance run --rid task#backup" for path in (PG, REDIS)), 200)
    assert list(share.glob("*.rdb")) and list(share.glob("prod.pg-*.tar"))
    for path in (PG, REDIS):
        lab.shell("n2", f"{OSVC_HA} backup {path} --verify", 200)
    checks = json.loads(lab.osvc_ha("n1", "doctor", "--format=json", seconds=120).out)["checks"]
    assert [check["verdict"] for check in checks if check["name"] == "schedules"] == ["ok"]


def test_after_the_remedies_each_service_outlives_its_node(lab):
    """They are pasted as they are, on a node of the service."""

    def stops(finding):
        return finding["outcome"] == "stops" and finding["services"][0].rpartition("/")[2] in names

    def run_without(lost):
        found = lab.cluster(lab.others(lost)[0])
        return all(set(found.object(f"prod/svc/{name}").placed()) - {lost} for name in names)

    plant(lab, names := ("wide", "pinned", "manual", "frozen", "child"))
    until("four findings", lambda: len(find(lab, stops)) == 4, 60)
    for finding in find(lab, stops):
        lab.shell(finding["faults"][0], finding["remedy"])
    until("no finding", lambda: not find(lab, stops), 90)
    for lost in lab.names:
        # A node that has booted starts its instance of `wide` when it has joined the others.
        until("each service once", lambda: [len(lab.placed(f"prod/svc/{name}")) for name in names] == [3, 1, 1, 1, 1], 60)
        lab.cut_power(lost)
        until(f"all without {lost}", partial(run_without, lost))
        lab.boot(lost)
        lab.wait_complete()


@pytest.mark.only_on("3")
def test_after_the_remedies_the_stores_outlive_a_link_and_a_node(lab):
    """The node that is cut off stops itself."""

    def ask_redis(node, words):
        return lab.shell(node, f"REDISCLI_AUTH=$({OSVC_HA} password {REDIS}) timeout 5 redis-cli -h {node} {words}; true").strip()

    def ask_postgresql(node, statement):
        return lab.shell(node, f'timeout 9 psql "$({OSVC_HA} url {PG} --password)" -Atc "{statement}"; true').strip()

    lab.shell("n1", f"{OSVC_HA} create ingress {INGRESS} --env nodes=n1 --env relay_port=0 --yes", 600)
    lab.shell("n1", f"{OSVC_HA} create redis {REDIS} --env 'nodes=n1 n2' --yes", 600)
    lab.shell("n1", f"{OSVC_HA} create postgres {PG} --env synchronous=false --yes", 600)
    for cause in ("does not run where it is needed", "which is too few", "refuses its clients", "confirms commits", "keeps its services"):
        paste_remedy(lab, cause)
    until("a synchronous replica", lambda: ask_postgresql("n1", "SHOW synchronous_standby_names"), 90)
    until("three members", lambda: len(lab.placed(REDIS)) == 3 and lab.osvc_ha("n1", "audit", "--without", "n1").code == 0)
    assert ask_postgresql("n1", "CREATE TABLE kept AS SELECT 7") and "master: n1" in lab.shell("n1", f"om {REDIS} instance status")
    lab.machines.part("n3", "n1")
    until("a write through the broken link", lambda: ask_redis("n3", "set kept 7") == "OK", 60)
    lab.machines.heal("n3")
    lab.wait_complete()
    lab.machines.cut("n1")
    until("n1 has stopped itself", lambda: not lab.machines.running("n1"), 60)
    until("both stores", lambda: ask_redis("n3", "incr kept") == "8", 60)
    until("both stores", lambda: ask_postgresql("n3", "TABLE kept") == "7", 60)


@pytest.mark.skipif(bool(containers.why_not_docker()), reason="no dockerd")
def test_after_the_remedies_a_container_has_all_it_needs_on_its_standby(lab):
    """An object without the key does not end its finding."""
    of_each(lambda node: containers.run_docker(lab.machines, node), ("n1", "n2"))
    lab.shell("n1", f"{containers.web_image('docker', 'localhost/shop:1')}; docker tag localhost/shop:1 localhost/shop")
    lab.shell("n1", "docker network create front; echo own >/etc/shop.ini; printf hush >/root/token")
    lab.file("n1", "/root/shop.conf").write_text(SHOP_CONF + NO_SYNC if lab.agent.version == "2.1" else SHOP_CONF)
    lab.order("n1", "create", path=SHOP, file="/root/shop.conf", values="")
    lab.shell("n1", "om prod/sec/keys create")
    until("the missing key", lambda: find(lab, lambda finding: "has no key token" in finding["cause"]), 60)
    paste_remedy(lab, "has no key token", FILE="/root/token")
    paste_remedy(lab, "has no fixed tag", **{"IMAGE:TAG": "localhost/shop:1"})
    for cause in ("is started again as it was", "lacks the docker image", "lacks the docker network", "lacks the file"):
        paste_remedy(lab, cause)
    lab.order("n1", "provision", seconds=150.0, path=SHOP)
    until("the container", lambda: lab.placed(SHOP) == ("n1",))
    lab.cut_power("n1")
    until("the failover", lambda: lab.cluster("n2").object(SHOP).placed() == ("n2",))
    inside = "docker exec $(docker ps -qf ancestor=localhost/shop:1 -f network=front) /busybox sh -c 'echo $TOKEN; /busybox cat /shop.ini'"
    assert lab.shell("n2", inside).split() == ["hush", "own"]
