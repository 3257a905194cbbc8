"""`osvc-ha switchover` on real agents, with ssh between the nodes."""

import time

import pytest
from agent_lab import OSVC_HA
from agreement import agree
from ha_lab import REDIS
from writers import Writers, unhurt

pytestmark = pytest.mark.timeout(400)
FLAG = "prod/svc/flag"
FAILOVER = """
[DEFAULT]
nodes = n1 n2
orchestrate = ha

[app#1]
type = forking
start = /usr/bin/touch /run/flag
stop = /bin/rm -f /run/flag
check = /usr/bin/test -e /run/flag
"""


def test_a_master_and_a_failover_service_are_moved_from_another_node(serving):
    """Every Redis instance stays up. n3 is no node of the failover service."""
    serving.open_ssh()
    bystander, heir = serving.others(serving.master())
    serving.wait("the Sentinels know the replicas", lambda: serving.osvc_ha(bystander, "switchover", REDIS, "--to", heir).code == 0)
    with Writers(serving.machines, bystander) as writers:
        assert f"{heir} leads" in serving.shell(bystander, f"{OSVC_HA} switchover {REDIS} --to {heir} --yes")
        agree(serving)
        writers.flowing(time.time())
    unhurt(writers)
    assert serving.master() == heir and len(serving.placed(REDIS)) == 3

    serving.file("n1", "/root/flag.conf").write_text(FAILOVER)
    serving.make(FLAG, "/root/flag.conf", width=2)

    def is_at_rest():
        service = serving.cluster("n1").object(FLAG)
        return service.placed() == ("n1",) and all(one.state == "idle" and not one.frozen for one in service.instances.values())

    serving.wait("the failover service", is_at_rest)
    assert "n2 leads" in serving.shell("n3", f"{OSVC_HA} switchover {FLAG} --to n2 --yes")
    assert [serving.file(node, "/run/flag").exists() for node in ("n1", "n2")] == [False, True]
    serving.order("n1", "purge", seconds=90.0, path=FLAG)
