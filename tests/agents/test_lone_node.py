"""Two nodes leave in good order, and come back without reaching the third. Its failover service never runs twice."""

import shutil

import pytest

from osvc_ha.cluster.agent_words import spelled
from osvc_ha.machine.parallel import of_each
from tests.support.clusters.agent_lab import FAILOVER_CONF
from tests.support.clusters.ha_lab import HaLab
from tests.support.clusters.opensvc2 import NO_SYNC
from tests.support.inputs.planted import until

pytestmark = pytest.mark.timeout(600)
WEB = "prod/svc/web"
CONFIG = FAILOVER_CONF.partition("[env]")[0] + "restart = 2\nblocking_pre_stop = /bin/test ! -e /run/cannot-stop\n"


def deploy(lab):
    """On agent 2.1, the hook's section is that of an earlier release until the second install."""
    if lab.agent.version == "2.1":
        lab.shell("n1", spelled("2.1", "cluster_set", "hook#osvc_ha_rejoin.events=hb_beating monitor_started node_freeze"))
        lab.shell("n1", "rm /var/lib/osvc_ha/migrations.json")
        lab.install("n1")
    lab.order("n1", "quorum", value="true")
    of_each(lambda node: lab.shell(node, spelled(lab.agent.version, "node_set", "node.rejoin_grace_period=8s")), lab.names)
    lab.file("n1", "/root/web.conf").write_text(CONFIG + NO_SYNC if lab.agent.version == "2.1" else CONFIG)
    lab.make(WEB, "/root/web.conf")
    lab.wait(WEB, lambda: lab.placed(WEB))


@pytest.fixture
def lab(agent, bench):
    return bench.take(f"lone {agent.version}", lambda: HaLab(agent), deploy)


def find_running(lab):
    running = [node for node in lab.alive() if lab.machines.run(node, ["pgrep", "-fx", "/bin/sleep 1000000"]).code == 0]
    assert len(running) < 2, f"{WEB} runs on {running}"
    return running


def leave_alone(lab, home, verb):
    of_each(lambda node: lab.shell(node, f"om daemon {verb}"), lab.others(home))
    for node in lab.others(home):
        lab.cut_power(node)


def reunite(lab):
    """Without a command, nothing stays frozen and the service runs once."""

    def is_whole():
        cluster = lab.cluster("n1")
        frozen = any(one.frozen for one in (*cluster.nodes.values(), *cluster.object(WEB).instances.values()))
        return find_running(lab) and not frozen and len(lab.placed(WEB)) == 1

    for node in lab.names:
        lab.machines.heal(node) if lab.machines.running(node) else lab.boot(node)
    lab.wait_complete()
    lab.wait("a whole cluster", is_whole)


@pytest.mark.parametrize("verb", ["shutdown", "stop"])
def test_the_majority_starts_a_service_only_after_the_lone_node_has_ended_it(lab, verb):
    """After a shutdown, agent 2.1 never crashes the lone node. After a stop, both agents do so a minute late."""
    (home,) = find_running(lab)
    leave_alone(lab, home, verb)
    if lab.machines.running(home):
        lab.machines.cut(home)
    for node in lab.others(home):
        lab.boot(node)
    until("a start by the majority", lambda: set(find_running(lab)) - {home}, 200)
    # The other node of the majority must not start the service after its own thaw.
    lab.wait("a majority that is not frozen", lambda: not any(lab.cluster(node).node(node).frozen for node in lab.others(home)))
    if (lab.agent.version, verb) == ("2.1", "shutdown"):
        assert lab.machines.running(home), "a stop of the service is enough"
    reunite(lab)


@pytest.mark.only_on("2.1")
def test_a_lone_node_that_cannot_stop_its_service_reboots(lab):
    """These nodes have no init system, so busybox provides `reboot`. It ends only the node's own namespace."""
    (home,) = find_running(lab)
    lab.shell(home, f"touch /run/cannot-stop; ln -sf {shutil.which('busybox')} /usr/local/sbin/reboot")
    leave_alone(lab, home, "shutdown")
    until("the reboot", lambda: not lab.machines.running(home), 90)
    reunite(lab)
