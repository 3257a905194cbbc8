"""The node process under real agents, with an application in Docker that writes its node's name ten times a second."""

import shlex
import time

import pytest

import osvc_ha
from osvc_ha import PROGRAM
from osvc_ha.cli.audit import describe_for_peer
from osvc_ha.host import Host
from osvc_ha.machine import peers
from osvc_ha.machine.parallel import of_each
from tests.support.clusters.ha_lab import INGRESS, PID_FILE, TEMPLATES, HaLab
from tests.support.inputs.planted import until
from tests.support.inputs.released import PREVIOUS_RELEASE, unpack
from tests.support.nodes import containers

pytestmark = [pytest.mark.timeout(900), pytest.mark.skipif(bool(containers.why_not_docker()), reason=containers.why_not_docker())]
APP, NODE_PID = "prod/svc/writer", "$(cat /run/osvc_ha/node/node.pid)"
PACKAGE = osvc_ha.__path__[0]
IMAGE = """mkdir -p /root/image /var/written; cd /root/image; cp /bin/busybox .
echo 'trap exit TERM; while :; do echo >>/written/beats; /busybox sleep 0.1; done' >write
tar -c . | docker import --change 'CMD ["/busybox", "sh", "/write"]' - writer:1"""


def deploy(lab):
    of_each(lambda name: containers.run_docker(lab.machines, name) or lab.shell(name, IMAGE), lab.names)
    lab.deploy(INGRESS, "l4-ingress", "")
    lab.make(
        APP,
        f"{TEMPLATES}/{lab.agent.version}/app.conf",
        "--env image=writer:1 --env health=none --env container_mounts=/var/written:/written:rw",
    )


@pytest.fixture
def lab(agent, bench):
    return bench.take(f"writer {agent.version}", lambda: HaLab(agent), deploy)


def await_rest(lab):
    """Return the application's node, once no instance is frozen or busy."""

    def is_at_rest():
        try:
            instances = lab.cluster("n3").object(APP).instances.values()
        except AssertionError:
            return False
        return sorted((one.avail, one.state, one.frozen) for one in instances) == [("down", "idle", False)] * 2 + [("up", "idle", False)]

    until("one instance, and two standbys", is_at_rest)
    return lab.placed(APP)[0]


def read_last_write(lab, name):
    file = lab.file(name, "/var/written/beats")
    return file.stat().st_mtime if file.exists() else 0.0


def await_heir(lab, home, since):
    """Return the node that takes over, and a time before its first write."""
    quiet_at = [since]

    def has_begun():
        now = time.time()
        if any(read_last_write(lab, name) > since for name in lab.others(home)):
            return True
        quiet_at[0] = now
        return False

    assert Host().wait(has_begun, 180, 0.1), "no write on another node"
    return max(lab.others(home), key=lambda name: read_last_write(lab, name)), quiet_at[0]


def crash_container(lab, name):
    """Return when it writes again."""
    lab.shell(name, "docker kill $(docker ps -q)")
    killed = time.time()
    until("a restart", lambda: read_last_write(lab, name) > killed)


def test_the_audit_knows_the_memory_of_a_running_application(lab):
    """The other nodes ask for this by ssh."""
    home = await_rest(lab)
    request = shlex.quote(peers.write_request(describe_for_peer, [home], {}))
    answer = lab.shell(home, f"printf %s {request} | {PROGRAM} answer")
    _, memory = peers.read_answer(answer.partition(peers.MARK)[2]).value
    assert 0 < memory[APP] < 50 < memory["available"]


def test_an_announced_restart_of_the_daemon_leaves_the_application_alone(lab):
    """The daemon is away for longer than a killed one may be."""
    home = await_rest(lab)
    container = lab.shell(home, "docker ps -q")
    lab.order(home, "daemon_stop")
    until("the peers miss it", lambda: not lab.cluster(lab.others(home)[0]).node(home).alive)
    missed = time.time()
    until("five more seconds of writes", lambda: read_last_write(lab, home) > missed + 5)
    lab.order(home, "run")
    lab.wait("its agent", lambda: lab.serves(home))
    assert await_rest(lab) == home and lab.shell(home, "docker ps -q") == container


@pytest.mark.parametrize(
    ("signal", "others"), [("KILL", ""), ("STOP", ""), ("KILL", NODE_PID)], ids=["KILL", "STOP", "with the node process"]
)
def test_an_application_never_writes_on_two_nodes_when_only_the_daemon_ends(lab, signal, others):
    """Its old node is a standby again afterwards, without a command.

    After the test above, the first signal hits a daemon that has just begun after an announced stop.
    """
    home, began = await_rest(lab), time.time()
    lab.shell(home, f"kill -{signal} $(cat {PID_FILE}) {others}")
    heir, quiet_at = await_heir(lab, home, began)
    assert read_last_write(lab, home) < quiet_at
    ended = read_last_write(lab, home)
    lab.order(home, "run") if signal == "KILL" else lab.shell(home, f"kill -CONT $(cat {PID_FILE})")
    lab.wait("its agent", lambda: lab.serves(home))
    assert await_rest(lab) == heir
    assert read_last_write(lab, home) == ended


@pytest.mark.parametrize("signal", ["KILL", "STOP"])
def test_a_move_works_while_the_node_processes_are_killed_or_stopped(lab, signal):
    """The signal comes when the old node has begun to stop. A crashed container is restarted afterwards."""
    home = await_rest(lab)
    heir = lab.others(home)[0]
    lab.shell(home, f"om {APP} switch --to {heir}")
    until("the move", lambda: lab.cluster(heir).object(APP).instances[home].state != "idle" or lab.placed(APP) != (home,))
    for name in (home, heir):
        lab.shell(name, f"kill -{signal} {NODE_PID}")
    until("the end of the move", lambda: lab.placed(APP) == (heir,))
    assert await_rest(lab) == heir
    crash_container(lab, heir)


def test_a_node_with_the_last_release_takes_the_application_and_is_upgraded_under_it(lab):
    """The other nodes have this version. The upgrade restarts neither the container nor HAProxy."""
    old = lab.others(await_rest(lab))[0]
    lab.shell(old, "mkdir /root/release")
    unpack("osvc_ha", lab.file(old, "/root/release"), PREVIOUS_RELEASE)
    lab.order(old, "stop", path=INGRESS)
    lab.shell(old, f"kill {NODE_PID}; rm /var/lib/osvc_ha/migrations.json; mount --bind /root/release/osvc_ha {PACKAGE}")
    lab.order(old, "start", path=INGRESS)
    lab.shell(old, f"om {APP} switch --to {old}")
    until("the move", lambda: lab.placed(APP) == (old,))
    assert await_rest(lab) == old
    earlier = lab.shell(old, f"echo {NODE_PID}")
    serving = lab.shell(old, "docker ps -q; cat /run/osvc_ha/haproxy/haproxy.pid")
    lab.shell(old, f"umount -l {PACKAGE}")
    lab.install(old)
    assert lab.shell(old, f"echo {NODE_PID}") != earlier
    assert "OSVC-HA" not in lab.shell(old, "iptables-nft-save")
    assert lab.shell(old, "docker ps -q; cat /run/osvc_ha/haproxy/haproxy.pid") == serving
    crash_container(lab, old)


@pytest.mark.destructive
def test_a_failover_ends_well_although_the_node_process_is_killed_in_it(lab):
    """The signal comes when the survivor has begun to start. A crashed container is restarted afterwards."""
    home = await_rest(lab)
    left, began = lab.others(home), time.time()
    lab.cut_power(home)

    def has_begun():
        instances = lab.cluster(left[0]).object(APP).instances
        return any(instances[name].up or instances[name].state == "starting" for name in left)

    assert Host().wait(has_begun, 180, 0.1), "no start on another node"
    for name in left:
        lab.shell(name, f"kill -KILL {NODE_PID}")
    heir, _ = await_heir(lab, home, began)
    until("the end of the start", lambda: (one := lab.cluster(heir).object(APP).instances[heir]).up and one.state == "idle")
    crash_container(lab, heir)
