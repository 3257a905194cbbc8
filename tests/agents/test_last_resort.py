"""The reboots that are the last resort, on nodes with a kernel of their own. Such a kernel really starts again, and has a watchdog."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

import pytest

from osvc_ha.planner.errors import ApplyError
from tests.support.clusters.agent_lab import OSVC_HA, Agent
from tests.support.clusters.uml_agents import AgentLab
from tests.support.runner.levels import why_not

pytestmark = [pytest.mark.timeout(1800), pytest.mark.only_on("3")]

PATH = "prod/svc/stubborn"
SECONDS = 300.0
# /ctl is a folder of this machine, so what is written there outlasts a reboot.
SCRIPT = """case $1 in
start) touch /run/stubborn; setsid sh $0 work >/dev/null 2>&1 </dev/null & ;;
work) while :; do echo >>/ctl/work; sleep 1; done ;;
stop) while test -e /run/hang; do touch /ctl/hung; sleep 5; done; rm /run/stubborn ;;
check) test -e /run/stubborn ;;
esac
"""
CONFIG = """[DEFAULT]
nodes = n1 n2 n3
orchestrate = ha

[app#1]
type = forking
start = /bin/sh /ctl/stubborn start
stop = /bin/sh /ctl/stubborn stop
check = /bin/sh /ctl/stubborn check
"""
KILL_NODE_PROCESS = "pid=$(cat /run/osvc_ha/node/node.pid); kill -KILL $(ps -o ppid= -p $pid) $pid"
LOGS = "tail -n 40 /run/osvc_ha/node/node.log /var/log/hold.log /var/log/om.log"


@pytest.fixture(scope="module")
def cluster(agent: Agent, bench) -> Iterator[AgentLab]:
    """Three nodes as `osvc-ha install` leaves them, with a failover service that is no application."""
    if why_not("drbd"):
        pytest.skip(why_not("drbd"))
    bench.clear()
    with AgentLab(agent) as lab:
        lab.make()
        for node in lab.nodes.values():
            (node.shared / "stubborn").write_text(SCRIPT)
            (node.shared / "stubborn.conf").write_text(CONFIG)
        lab.order("n1", "create", path=PATH, file="/ctl/stubborn.conf", values="")
        lab.until("three instances", lambda: len(lab.instances("n1", PATH)), (3).__eq__, SECONDS)
        lab.order("n1", "provision", SECONDS, path=PATH)
        yield lab


@pytest.fixture
def lab(cluster: AgentLab) -> Iterator[AgentLab]:
    """Healthy, and with all files on its disks. A failed test prints the logs."""
    await_healthy(cluster, "n3")
    for node in cluster.nodes.values():
        (node.shared / "work").unlink(missing_ok=True)
        node.must("sync")
    yield cluster
    for name, node in cluster.nodes.items():
        print(name, read_console(cluster, name), sep="\n")
        with suppress(ApplyError):
            print(node.run(LOGS).out)


def read_console(lab: AgentLab, name: str) -> str:
    return (lab.directory / f"{name}.log").read_text(errors="replace")


def list_runners(lab: AgentLab, seen_by: str) -> list[str]:
    return [name for name, instance in lab.instances(seen_by, PATH).items() if instance.up]


def await_healthy(lab: AgentLab, name: str) -> None:
    """Wait until that node sees the service on one of three nodes, and nothing that is frozen or under way."""

    def describe_instances() -> list[tuple[str, str, bool]]:
        cluster = lab.told(name)
        instances = cluster.object(PATH).instances.values() if cluster and PATH in cluster.objects else ()
        return sorted((one.avail, one.state, one.frozen or cluster.node(one.node).frozen) for one in instances)

    healthy = [("down", "idle", False), ("down", "idle", False), ("up", "idle", False)]
    lab.until(f"{name}: a healthy cluster", describe_instances, healthy.__eq__, SECONDS)


def await_return(lab: AgentLab, name: str) -> None:
    """The lab stands in for systemd, and starts the agent. Nobody else does anything."""
    lab.start_daemons(name)
    await_healthy(lab, name)
    assert "Kernel panic" not in read_console(lab, name)
    done = lab.nodes[name].run(f"{OSVC_HA} status", SECONDS)
    assert done.code == 0, done.words


def test_a_hung_stop_ends_in_a_reboot_and_the_node_returns(lab: AgentLab) -> None:
    """Its node is cut off. The service's process has ended before another node starts it, though its stop never ends."""
    (name,) = list_runners(lab, "n3")
    node = lab.nodes[name]
    peer = next(other for other in lab.names if other != name)
    node.must("touch /run/hang")
    node.expect_boot()
    lab.cut(name)

    def has_moved() -> bool:
        return any((other.shared / "work").exists() for other in lab.nodes.values() if other is not node)

    lab.until("the service on another node", has_moved, bool, SECONDS)
    work = (node.shared / "work").read_text()
    node.await_ready(SECONDS)
    assert (node.shared / "hung").exists()
    assert "reboot: Restarting system" in read_console(lab, name)
    assert "softdog: Initiating" not in read_console(lab, name)
    lab.heal()
    await_return(lab, name)
    assert list_runners(lab, name) == list_runners(lab, peer) != [name]
    assert (node.shared / "work").read_text() == work


def test_the_watchdog_reboots_a_node_whose_node_process_stays_dead(lab: AgentLab) -> None:
    """The shell that would restart it is killed too. Only the node that runs the service is watched."""
    (name,) = list_runners(lab, "n3")
    idle = next(other for other in lab.names if other != name)
    lab.nodes[name].expect_boot()
    lab.nodes[idle].must(KILL_NODE_PROCESS)
    lab.nodes[name].must(KILL_NODE_PROCESS)
    lab.nodes[name].await_ready(SECONDS)
    assert "softdog: Initiating system reboot" in read_console(lab, name)
    await_return(lab, name)
    assert "softdog: Initiating" not in read_console(lab, idle)
