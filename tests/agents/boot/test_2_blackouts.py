"""All nodes lose power under load, and come back as they like. Nobody types a command."""

import json

import pytest

from osvc_ha.host import Host
from tests.support.clients.boot_writers import all_write, durable_losses, writing

pytestmark = pytest.mark.timeout(1800)
FILL = "for size in 1G 64M 1M 4k; do while fallocate -l $size $(mktemp /root/full.XXXXXX); do :; done; done; sync -f /root"
CHILD = """[DEFAULT]
nodes = n1 n2 n3
orchestrate = ha
parents = prod/svc/redis

[app#1]
type = simple
start = /bin/sleep 1000000

[sync#i0]
disable = true
"""


def test_a_majority_comes_back_without_the_third_node(cluster):
    """The first node boots alone, and loses power again while it is frozen. A child of Redis starts, too."""
    cluster.file("n1", "/root/child.conf").write_text(CHILD if cluster.agent.version == "2.1" else CHILD.partition("[sync")[0])
    cluster.make("prod/svc/child", "/root/child.conf")
    cluster.await_serving()
    with writing(cluster) as writers:
        cluster.cut_power(*cluster.names)
        cluster.boot("n3")
        cluster.wait("n3 is held", lambda: cluster.is_held("n3"))
        code, document = cluster.status("n3")
        assert code == 1 and "only 1 of 3 nodes" in document["reasons"][0]["why"]
        cluster.cut_power("n3")
        for name in ("n3", "n2"):
            cluster.boot(name)
        all_write(writers)
        assert durable_losses(writers) == []
        cluster.wait("the child runs", lambda: "up" in cluster.status("n3", "child")[1]["services"]["prod/svc/child"]["instances"].values())
        cluster.wait("degraded, and no more", lambda: cluster.status("n3")[0] == 6)
        cluster.boot("n1")
        cluster.follow("runbooks", "A blackout")
    cluster.order("n1", "purge", seconds=90.0, path="prod/svc/child")


@pytest.mark.only_on("3")
def test_a_node_that_a_person_froze_stays_frozen(cluster):
    """It boots first, and its freeze spreads to no other node. Then one of the others reboots while the third is dead."""
    cluster.order("n3", "freeze_node")
    with writing(cluster) as writers:
        cluster.cut_power(*cluster.names)
        for name in reversed(cluster.names):
            cluster.boot(name)
        all_write(writers)
        assert cluster.frozen("n3") and durable_losses(writers) == []
        cluster.cut_power("n3")
        cluster.cut_power("n2")
        cluster.wait("n1 is held, because it is alone", lambda: cluster.is_held("n1"))
        cluster.boot("n2")
        all_write(writers)
        cluster.boot("n3")
        cluster.wait("n3 has joined", lambda: "frozen by a person" in str(cluster.status("n1")))
        assert cluster.osvc_ha("n3", "thaw").code == 0
        assert cluster.frozen("n3") and durable_losses(writers) == []
    cluster.order("n3", "thaw_node")
    cluster.await_serving()


@pytest.mark.only_on("3")
def test_a_late_address_and_a_full_disk_and_a_wrong_clock(cluster):
    """n1's VPN connects after its agent's rejoin. n2's disk is full. n3's state is from an hour ahead, as after a clock was reset.

    The configs keep their dates, which would undo the changes of later tests. test_config_dates.py has those.
    """
    with writing(cluster) as writers:
        cluster.shell("n3", "find /var/lib/opensvc /var/lib/osvc_ha -xdev -type f -exec touch -d '+1 hour' {} + ; sync -f /var")
        cluster.machines.run("n2", ["sh", "-c", FILL])
        cluster.cut_power(*cluster.names)
        cluster.boot("n1", plugged=False)
        cluster.wait("n1 is held", lambda: cluster.is_held("n1"))
        for name in ("n2", "n3"):
            cluster.boot(name)
        cluster.machines.plug("n1")
        all_write(writers)
        assert durable_losses(writers) == [] and cluster.status("n1")[0] != 0
        cluster.shell("n2", "rm /root/full.*")
        cluster.shut_down("n2")
        cluster.boot("n2")
        cluster.await_serving()


def blackout(cluster):
    cluster.cut_power(*cluster.names)
    for name in cluster.names:
        cluster.boot(name)


@pytest.mark.only_on("3")
def test_a_power_cut_during_a_rotation(cluster):
    """The same command ends it afterwards. The power fails when the first node has the new password in its file."""
    rotate = "osvc-ha rotate-password prod/svc/redis --new /root/new --yes --finish"
    new = cluster.shell("n1", "umask 077; openssl rand -hex 20 | tee /root/new; sync /root/new /root")
    running = cluster.machines.spawn("n1", ["sh", "-c", rotate])
    assert Host().wait(lambda: cluster.file("n1", "/etc/osvc_ha/secrets/prod.redis/password").read_text() == new, 120)
    blackout(cluster)
    running.wait()
    cluster.wait("the end of the rotation", lambda: cluster.machines.run("n1", ["sh", "-c", rotate], 300).code == 0)
    cluster.await_serving()
    assert cluster.shell("n1", "REDISCLI_AUTH=$(cat /root/new) redis-cli -h n3 get hello").strip() == "world"


@pytest.mark.only_on("3")
def test_a_power_cut_during_a_restore_and_during_a_deploy(cluster):
    """The restore is on every disk when its command has ended. A new service goes on by the command that status names."""
    taken = json.loads(cluster.shell("n3", "osvc-ha backup prod/svc/redis --format json --command 'cp -t /root'"))
    copy = "/root/" + taken["backup"].rpartition("/")[2]
    cluster.file("n1", "/root/backup.rdb").write_bytes(cluster.file(taken["node"], copy).read_bytes())
    cluster.shell("n1", "REDISCLI_AUTH=$(osvc-ha password prod/svc/redis) redis-cli set hello spoilt; om prod/svc/redis stop --wait")
    ports = "--env port=16380 --env sentinel_port=26380 --env osvc.l4.port=6380"
    cluster.order("n1", "create", path="prod/svc/cache", file=cluster.template("redis"), values=ports)
    cluster.wait("its order", lambda: cluster.machines.run("n1", ["om", "prod/svc/cache", "provision"]).code == 0)
    for name in cluster.names:
        cluster.shell(name, f"osvc-ha restore prod/svc/redis --here --yes {'/root/backup.rdb' if name == 'n1' else '--empty'}")
    blackout(cluster)

    def follows_the_advice():
        code, document = cluster.status("n1")
        for command in {one["command"] for one in document.get("reasons", ()) if one["command"].endswith(("start", "provision"))}:
            cluster.machines.run("n1", command.split())
        return code == 0 and set(document["states"].values()) == {"serving"}

    cluster.wait("both serve", follows_the_advice)
    assert cluster.shell("n1", "REDISCLI_AUTH=$(osvc-ha password prod/svc/redis) redis-cli -h n3 get hello").strip() == "world"
    cluster.order("n1", "purge", seconds=90.0, path="prod/svc/cache")
