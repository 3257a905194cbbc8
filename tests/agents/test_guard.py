"""A failover service that is no application never runs twice, no node reboots without need, and nothing waits for a command."""

import shutil
import time

import pytest

from osvc_ha.cluster.agent_words import spelled
from osvc_ha.machine.parallel import of_each
from tests.support.clusters.agent_lab import FAILOVER_CONF
from tests.support.clusters.ha_lab import HaLab
from tests.support.clusters.opensvc2 import NO_SYNC
from tests.support.inputs.planted import until

pytestmark = pytest.mark.timeout(600)
WEB = "prod/svc/web"
# Each run has a file of its own, which it makes at its start, and touches until its end.
WRITER = "mkdir -p /root/runs; file=/root/runs/$(date +%s.%N); while :; do touch $file; sleep 0.1; done\n"
CONFIG = FAILOVER_CONF.partition("[env]")[0].replace("/bin/sleep 1000000", "/bin/sh /root/write").replace("n2 n1 n3", "{clusternodes}")
CONFIG += "restart = 2\nblocking_pre_stop = /bin/test ! -e /run/cannot-stop\n"
NODE_LOG = "/run/osvc_ha/node/node.log"
NODE_PID = "$(cat /run/osvc_ha/node/node.pid)"


def deploy(lab):
    of_each(lambda node: lab.shell(node, spelled(lab.agent.version, "node_set", "node.rejoin_grace_period=8s")), lab.names)
    for node in lab.names:
        lab.file(node, "/root/write").write_text(WRITER)
    lab.file("n1", "/root/web.conf").write_text(CONFIG + NO_SYNC if lab.agent.version == "2.1" else CONFIG)
    lab.make(WEB, "/root/web.conf")


@pytest.fixture
def lab(agent, bench):
    """A whole cluster that has forgotten the earlier runs."""
    found = bench.take(f"guard {agent.version}", lambda: HaLab(agent), deploy)
    reunite(found)
    for node in found.others(*find_running(found)):
        found.shell(node, "rm -rf /root/runs")
    return found


def find_running(lab):
    return [node for node in lab.alive() if lab.machines.run(node, ["pgrep", "-fx", "/bin/sh /root/write"]).code == 0]


def list_runs(lab, since):
    """Return (start, last write, node) of each run that has written since then."""
    files = [(file, node) for node in lab.alive() for file in lab.file(node, "/root/runs").glob("*")]
    return sorted((float(file.name), file.stat().st_mtime, node) for file, node in files if file.stat().st_mtime > since)


def assert_one_after_the_other(runs):
    assert all(earlier[1] < later[0] for earlier, later in zip(runs, runs[1:])), runs


def is_held(lab, node):
    return lab.file(node, "/var/lib/opensvc/node/frozen").exists()


def reunite(lab):
    """Without a command to the agents, nothing stays frozen and the service runs once."""

    def is_whole():
        cluster = lab.cluster("n1")
        frozen = any(one.frozen for one in (*cluster.nodes.values(), *cluster.object(WEB).instances.values()))
        stopped = any(one.stopped for one in cluster.object(WEB).instances.values())
        return not frozen and not stopped and list(lab.placed(WEB)) == find_running(lab) and len(lab.placed(WEB)) == 1

    for node in lab.names:
        lab.machines.heal(node) if lab.machines.running(node) else lab.boot(node)
    lab.wait_complete()
    until("a whole cluster", is_whole, 120)


def await_heir(lab, home):
    until("a start on another node", lambda: set(find_running(lab)) - {home}, 200)


@pytest.mark.parametrize("fault", ["cable", "daemon", "stalled daemon"])
def test_a_node_gives_the_service_up_before_another_one_starts_it(lab, fault):
    """The node stays on, and is a standby afterwards."""
    (home,) = find_running(lab)
    began = time.time()
    if fault == "cable":
        lab.machines.cut(home)
    else:
        lab.shell(home, f"kill -{'KILL' if fault == 'daemon' else 'STOP'} $(cat /var/lib/opensvc/osvcd.pid)")
    await_heir(lab, home)
    if fault == "daemon":
        lab.order(home, "run")
    if fault == "stalled daemon":
        lab.shell(home, "kill -CONT $(cat /var/lib/opensvc/osvcd.pid)")
    assert lab.alive() == lab.names
    reunite(lab)
    runs = list_runs(lab, began)
    assert len(runs) == 2
    assert_one_after_the_other(runs)


def test_all_nodes_apart_stay_on_and_start_nothing(lab):
    """Each agent takes the service for lost, and itself for the first candidate."""
    began = time.time()
    for node in lab.names:
        lab.machines.cut(node)
    until("three holds, and the stop", lambda: all(is_held(lab, node) for node in lab.names) and not find_running(lab), 60)
    for node in lab.names:
        lab.wait(f"{node} is alone", lambda node=node: lab.cluster(node).alive() == (node,))
    assert lab.alive() == lab.names
    reunite(lab)
    runs = list_runs(lab, began)
    assert len(runs) == 2
    assert_one_after_the_other(runs)


def test_one_broken_link_moves_nothing_and_a_second_run_is_ended(lab):
    """Only the third node sees both runs."""
    (home,) = find_running(lab)
    far, third = lab.others(home)
    began = time.time()
    lab.open_ssh()
    lab.machines.part(home, far)
    until("the holds of both ends", lambda: is_held(lab, home) and is_held(lab, far), 60)
    lab.wait(f"{far} has forgotten {home}", lambda: home not in lab.cluster(far).object(WEB).instances)
    assert not is_held(lab, third) and [run[2] for run in list_runs(lab, began)] == [home]
    lab.order(far, "start", path=WEB)
    until("one run", lambda: len(list_runs(lab, began)) == 2 and len(find_running(lab)) == 1, 60)
    reunite(lab)


def test_a_second_start_by_hand_ends_one_of_the_runs(lab):
    """The agents would show `warn` for ever."""
    (home,) = find_running(lab)
    lab.order(lab.others(home)[0], "start", path=WEB)
    reunite(lab)


@pytest.mark.parametrize("verb", ["shutdown", "stop"])
def test_the_majority_starts_a_service_only_after_the_lone_node_has_ended_it(lab, verb):
    """Two nodes leave in good order, and come back without reaching the third. Its agent has patience with them, or ignores that."""
    (home,) = find_running(lab)
    began = time.time()
    of_each(lambda node: lab.shell(node, f"om daemon {verb}"), lab.others(home))
    for node in lab.others(home):
        lab.cut_power(node)
    lab.machines.cut(home)
    for node in lab.others(home):
        lab.boot(node)
    await_heir(lab, home)
    assert lab.alive() == lab.names
    reunite(lab)
    assert_one_after_the_other(list_runs(lab, began))


def test_a_person_can_let_a_lone_node_go_on(lab):
    """By unfreezing it."""
    (home,) = find_running(lab)
    for node in lab.others(home):
        lab.cut_power(node)
    lab.missed(*lab.others(home))
    until("the stop, and a status that shows the hold", lambda: not find_running(lab) and lab.cluster(home).node(home).frozen, 60)
    lab.order(home, "thaw_node")
    until("its start", lambda: find_running(lab) == [home], 60)
    assert not is_held(lab, home)
    reunite(lab)


def test_a_returning_node_takes_over_a_stop_of_the_service_and_no_single_freeze(lab):
    """Its agent would copy both."""
    (home,) = find_running(lab)
    away, other = lab.others(home)
    lab.cut_power(away)
    lab.missed(away)
    lab.shell(other, spelled(lab.agent.version, "freeze_instance", path=WEB))
    lab.boot(away)
    lab.wait_complete()
    until("its release", lambda: not is_held(lab, away), 60)
    assert [one.node for one in lab.cluster(away).object(WEB).instances.values() if one.frozen] == [other]

    lab.order(other, "thaw", path=WEB)
    lab.cut_power(away)
    lab.missed(away)
    lab.shell(home, f"om {WEB} stop --wait")
    lab.boot(away)
    lab.wait_complete()
    until("its release", lambda: not is_held(lab, away), 60)
    lab.wait("its flag", lambda: lab.cluster(home).object(WEB).instances[away].barred)
    assert find_running(lab) == []
    lab.shell(home, f"om {WEB} start")
    reunite(lab)


def test_a_freeze_by_a_person_outlives_a_restart_of_the_daemon(lab):
    """It spreads to no other node."""
    frozen, restarted = lab.others(*find_running(lab))
    lab.order(frozen, "freeze_node")
    for node in (restarted, frozen):
        lab.order(node, "daemon_stop", seconds=90.0)
        lab.order(node, "run")
        lab.wait_complete()
    assert lab.osvc_ha(restarted, "thaw", seconds=90).code == lab.osvc_ha(frozen, "thaw", seconds=90).code == 0
    assert [node for node in lab.names if is_held(lab, node)] == [frozen]
    lab.order(frozen, "thaw_node")


def test_a_daemon_that_has_restarted_waits_for_the_whole_ready_period(lab):
    """By itself, agent 3 would wait for 5 s."""
    (home,) = find_running(lab)
    others = lab.others(home)
    for node in others:
        lab.shell(node, spelled(lab.agent.version, "node_set", "node.ready_period=14s"))
        lab.order(node, "daemon_stop", seconds=90.0)
        lab.file(node, NODE_LOG).write_text("")
        lab.order(node, "run")
        reunite(lab)
    if lab.agent.version == "3":
        until("the agents know", lambda: all("ready_period anew" in lab.file(node, NODE_LOG).read_text() for node in others), 60)
    began = time.time()
    lab.machines.cut(home)
    await_heir(lab, home)
    reunite(lab)
    for node in others:
        lab.shell(node, spelled(lab.agent.version, "node_set", "node.ready_period=5s"))
    first, second = list_runs(lab, began)
    assert second[0] - began > 14 + 2


def test_a_node_whose_stop_keeps_failing_reboots(lab):
    """These nodes have no init system, so busybox provides `reboot`. It ends only the node's own namespace."""
    (home,) = find_running(lab)
    lab.shell(home, f"touch /run/cannot-stop; ln -sf {shutil.which('busybox')} /usr/local/sbin/reboot")
    lab.machines.cut(home)
    until("the reboot", lambda: not lab.machines.running(home), 150)
    reunite(lab)


def test_a_node_without_a_majority_and_a_node_process_gives_the_service_up(lab):
    """The hook of agent 3 replaces the process. Agent 2.1 reboots its node."""
    (home,) = find_running(lab)
    lab.shell(home, f"kill -STOP {NODE_PID}")
    lab.machines.cut(home)
    await_heir(lab, home)
    until("the end of the first run", lambda: home not in find_running(lab), 60)
    assert lab.machines.running(home) == (lab.agent.version == "3")
    reunite(lab)


@pytest.mark.destructive
def test_a_node_that_joins_is_not_left_frozen(lab):
    """Its agent freezes each instance that is new to it."""
    lab.join("n4", services=())
    lab.wait("its instance", lambda: "n4" in lab.cluster("n1").object(WEB).instances)
    reunite(lab)
