"""`osvc-ha switchover` on real agents, with ssh between the nodes."""

import fcntl
import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from osvc_ha.cluster.agent_words import spelled
from tests.support.clients.writers import Writers, unhurt
from tests.support.clusters.agent_lab import OSVC_HA
from tests.support.clusters.agreement import agree
from tests.support.clusters.ha_lab import REDIS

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
DIRECTORY = "[fs#1]\ntype = directory\npath = /var/moved/data\n"
# Its start waits for a lock, and its check warns while /run/stale exists.
RESTARTED = """
[app#2]
type = forking
start = /usr/bin/flock /run/gate /bin/rm -f /run/stale
stop = /bin/true
check = /bin/sh -c 'test -e /run/stale && exit 2; test -e /run/flag'
retcodes = 0:up 1:down 2:warn
restart = 2
"""


def is_at_rest(lab, path):
    service = lab.cluster("n1").object(path)
    return service.placed() == ("n1",) and all(one.state == "idle" and not one.frozen for one in service.instances.values())


def list_frozen(lab, path):
    return [node for node, instance in lab.cluster("n2").object(path).instances.items() if instance.frozen]


def test_a_master_and_a_failover_service_are_moved_from_another_node(serving):
    """Every Redis instance stays up. n3 is no node of the failover service. A person's freeze stays, which the agents would end."""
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
    serving.wait("the failover service", lambda: is_at_rest(serving, FLAG))
    serving.shell("n1", spelled(serving.agent.version, "freeze_instance", path=FLAG))
    serving.wait("the freeze", lambda: all(serving.cluster(node).object(FLAG).instances["n1"].frozen for node in ("n1", "n2")))
    assert "n2 leads" in serving.shell("n3", f"{OSVC_HA} switchover {FLAG} --to n2 --yes")
    serving.wait("that freeze alone", lambda: list_frozen(serving, FLAG) == ["n1"])
    assert [serving.file(node, "/run/flag").exists() for node in ("n1", "n2")] == [False, True]
    serving.order("n1", "purge", seconds=90.0, path=FLAG)


def test_a_switchover_waits_while_the_agent_restarts_a_resource(serving):
    """New passwords of an application cause such a restart. Here it lasts until the agent has refused or kept an order."""
    path = "prod/svc/busy"

    def has_answered():
        return serving.file("n1", "/run/refused").exists() or serving.cluster("n1").object(path).is_ordered

    serving.file("n1", "/root/busy.conf").write_text(FAILOVER + RESTARTED)
    serving.make(path, "/root/busy.conf", width=2)
    serving.wait("the service", lambda: is_at_rest(serving, path))
    serving.shell(
        "n1", "mkdir /root/spy; echo '#!/bin/sh\n/usr/bin/om \"$@\" || ! touch /run/refused' >/root/spy/om; chmod +x /root/spy/om"
    )
    with ThreadPoolExecutor() as pool:
        with serving.file("n1", "/run/gate").open("w") as gate:
            fcntl.flock(gate, fcntl.LOCK_EX)
            serving.shell("n1", f"touch /run/stale; {spelled(serving.agent.version, 'instance_status', path=path)}")
            serving.wait("the restart", lambda: serving.cluster("n1").object(path).instances["n1"].starting)
            moved = pool.submit(serving.shell, "n1", f"PATH=/root/spy:$PATH {OSVC_HA} switchover {path} --yes")
            serving.wait("an answer", lambda: moved.done() or has_answered())
            assert has_answered()
        assert "n2 leads" in moved.result()
    serving.order("n1", "purge", seconds=90.0, path=path)


@pytest.mark.only_on("3")
def test_retry_provisions_the_first_node_and_starts_no_second_copy(serving):
    """The service runs on n2, and a file on n1 is in the way of its directory. An import provisions a new node by the same code."""
    path = "prod/svc/moved"
    serving.open_ssh()
    serving.shell("n1", "rm -f /run/flag; touch /var/moved")
    serving.shell("n2", "rm -f /run/flag")
    serving.file("n2", "/root/moved.conf").write_text(FAILOVER.replace("n1 n2", "n2") + DIRECTORY)
    serving.order("n2", "create", path=path, file="/root/moved.conf", values="")
    serving.wait("the order", lambda: serving.machines.run("n2", ["om", path, "provision", "--wait"]).code == 0)
    serving.shell("n2", spelled("3", "service_set", "nodes=n1 n2", path=path))
    serving.wait("the instance on n1", lambda: "n1" in serving.cluster("n2").object(path).instances)
    serving.wait("the guard has unfrozen it", lambda: not list_frozen(serving, path))
    serving.shell("n1", f"! {spelled('3', 'provision_standby', path=path)}; rm /var/moved")
    serving.wait("the failure", lambda: serving.cluster("n2").object(path).instances["n1"].state.endswith("failed"))
    commands = json.loads(serving.shell("n2", f"{OSVC_HA} retry {path} --format json"))["commands"]
    assert commands[-3:] == [f"om {path} clear", *(f"om {path} instance {verb}  # on n1" for verb in ("provision", "unfreeze"))]
    serving.wait("a standby", lambda: serving.cluster("n2").standbys(path) == ("n1",))
    assert [serving.file(node, "/run/flag").exists() for node in ("n1", "n2")] == [False, True]
    serving.order("n1", "purge", seconds=90.0, path=path)
