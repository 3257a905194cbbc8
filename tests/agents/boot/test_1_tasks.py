"""The tutorials of PostgreSQL and of an application, and the how-to pages, pasted."""

import json
from dataclasses import replace

import pytest

from osvc_ha.cluster.agent_words import spelled
from tests.support.calls.pasted import page
from tests.support.nodes.containers import web_image

pytestmark = [pytest.mark.only_on("3"), pytest.mark.timeout(1800)]
REDIS, SHOP = "prod/svc/redis", "prod/svc/shop"


def redis(cluster, command):
    return cluster.shell("n2", f"REDISCLI_AUTH=$(osvc-ha password {REDIS}) redis-cli {command}").strip()


def test_a_row_outlives_a_move_of_postgresql(cluster):
    """The last command prints what the tutorial shows."""
    assert cluster.do_task("postgres", "Connect") == "hello\n"


def test_a_restore_brings_a_deleted_key_back(cluster):
    """On whichever node has taken the backup."""
    cluster.do_task("backups", "")
    assert redis(cluster, "del hello") == "1"
    newest = json.loads(cluster.osvc_ha("n1", "backup", REDIS, "--list", "--format=json").out)["backups"][-1]
    found = page("backups", cluster.agent.version)
    cluster.paste([replace(one, nodes=(newest["node"],), text=one.text.replace("FILE", newest["backup"])) for one in found], "Restore")
    assert redis(cluster, "get hello") == "world"


def test_leaders_move(cluster):
    """To the named node, or else to any other one."""
    before = cluster.leaders()
    cluster.do_task("operations", "Moving the leader")
    after = cluster.leaders()
    assert after["redis"] == "n2" and after["patroni"] != before["patroni"]


def test_the_audit_lets_one_node_stop(cluster):
    """The services of the tutorials have no single point of failure."""
    assert "n2" in cluster.do_task("audit", "Before you stop a node")


def test_a_drill_passes_and_is_in_the_timeline(cluster):
    """The killed master is replaced."""
    assert "passed" in cluster.do_task("drill", "")
    assert "promoted" in cluster.do_task("drill", "The last failover")


def test_a_new_password_outlives_a_restart(cluster):
    """It works through the listener of another node."""
    cluster.do_task("security", "A new password")
    cluster.do_task("upgrade", "")
    assert cluster.shell("n1", "REDISCLI_AUTH=$(cat /root/new) redis-cli -h n3 get hello") == "world\n"


def remove_application(cluster):
    """The later tests need the agents' default timers. The time-out comes first: with a long interval, a healthy peer would look dead."""
    cluster.order("n1", "purge", seconds=90.0, path=SHOP)
    cluster.shell("n1", spelled("3", "cluster_set", "node.ready_period=7s"))
    for timer in ("timeout = 15s", "interval = 5s"):
        cluster.shell("n1", spelled("3", "cluster_set", f"hb#1.{timer.replace(' ', '')}"))
        for node in cluster.names:
            cluster.wait(timer, lambda node=node, timer=timer: timer in cluster.file(node, "/etc/opensvc/cluster.conf").read_text())
    for node in cluster.names:
        cluster.shell(node, "om node config update --unset node.ready_period --set node.rejoin_grace_period=15s")
        # While a socket refuses, `osvc-ha status` reports a failed engine.
        cluster.shell(node, "systemctl disable --now docker.socket docker containerd; rm /run/docker.sock")
    cluster.await_serving()


def test_an_application_gets_its_databases_and_new_passwords(cluster):
    """The node's clients run in the container's network, with the container's names and variables."""

    def inside(node, line):
        pid = cluster.shell(node, "docker inspect -f {{.State.Pid}} prod..shop.container.1main").strip()
        enter = f"export $(grep -z _URL= /proc/{pid}/environ | xargs -0); cp /proc/{pid}/root/etc/hosts /run/hosts"
        return cluster.shell(node, f"{enter}; nsenter -n -t {pid} unshare -m sh -ec 'mount --bind /run/hosts /etc/hosts; {line}'")

    def home():
        cluster.wait("one instance", lambda: len(cluster.cluster("n1").object(SHOP).placed()) == 1)
        return cluster.cluster("n1").object(SHOP).placed()[0]

    for node in cluster.names:
        cluster.shell(node, f"systemctl enable --now docker; {web_image('docker', 'example/shop:1.4')}; sync")
    assert "none of" in cluster.do_task("applications", "")
    inside(home(), 'psql $DB_URL -c "CREATE TABLE orders AS SELECT 7"; redis-cli -u $REDIS_URL set cart 8')
    cluster.do_task("applications", "New passwords")
    assert inside(home(), 'psql $DB_URL -Atc "TABLE orders"; redis-cli -u $REDIS_URL get cart') == "7\n8\n"
    remove_application(cluster)
