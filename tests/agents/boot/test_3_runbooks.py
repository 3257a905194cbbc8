"""docs/runbooks.md, pasted. The tests that cost a node come last."""

import time
from dataclasses import replace

import pytest

from tests.support.calls.pasted import blocks
from tests.support.clients.boot_writers import all_write, durable_losses, writing

pytestmark = pytest.mark.timeout(1800)


def test_patch_day(cluster):
    """Each node reboots in turn under load, and no acknowledged write is lost."""
    with writing(cluster) as writers:
        began = time.monotonic()
        for name in cluster.names:
            cluster.follow("runbooks", "Patch day", name)
        all_write(writers)
        print({system: f"longest gap {one.gap(began):.1f} s" for system, one in writers.items()})
        assert {system: one.lost() for system, one in writers.items()} == {system: [] for system in writers}


@pytest.mark.only_on("3")
def test_a_failed_start(cluster):
    """Debian's own Sentinel comes first at a boot. The other nodes' status says so."""
    cluster.shell("n1", "sed -i 's/^protected-mode.*/protected-mode no/' /etc/redis/sentinel.conf; systemctl enable redis-sentinel")
    cluster.shut_down("n1")
    cluster.boot("n1")
    cluster.wait(
        "the reason", lambda: "start failed" in str(found := cluster.status("n2")) and "disable --now redis-sentinel" in str(found)
    )
    assert cluster.status("n2")[0] != 0
    cluster.follow("runbooks", "A failed start")


@pytest.mark.only_on("3")
def test_replacing_the_first_node_and_then_a_lost_majority(cluster):
    """n4 takes the place of n1. Then n2 and n4 are lost for good, and n3 goes on with all that it had."""
    with writing(cluster) as writers:
        cluster.cut_power("n1")
        cluster.missed("n1")
        assert "needs no recovery" in cluster.osvc_ha("n2", "recover", "prod/svc/redis", "--yes").err
        cluster.unpack("n4")
        cluster.paste([replace(blocks(cluster.agent.version)[0], nodes=("n4",))], "1. The agent")
        cluster.names = ("n2", "n3", "n4")
        cluster.follow("runbooks", "Replacing the first node")
        all_write(writers)
        for one in writers.values():
            one.end()
        assert durable_losses(writers) == []
        cluster.wait("no lag", lambda: not any(one["lag"] for one in cluster.status("n3")[1]["stores"]))
        cluster.cut_power("n2", "n4")
        cluster.missed("n2", "n4")
        cluster.shut_down("n3")
        cluster.boot("n3")
        cluster.wait("n3 is held", lambda: cluster.is_held("n3"))
        cluster.follow("runbooks", "A lost majority")
        assert {system: one.lost() for system, one in writers.items()} == {system: [] for system in writers}
        assert len(cluster.shell("n3", "ls /var/backups/osvc_ha/*-cold-*.tar").split()) == 4
