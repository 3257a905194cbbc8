"""The node process on one node without systemd, with real HAProxies. A snapshot stands in for the agent."""

import json
import re
import shlex
import sys
from contextlib import contextmanager

import pytest

from osvc_ha.lab.processes import wait_until
from tests.support.nodes import namespaces

pytestmark = [pytest.mark.timeout(300), pytest.mark.skipif(bool(namespaces.why_not()), reason=namespaces.why_not())]
CLI = f"{sys.executable} -m osvc_ha.cli"
SNAPSHOT = "/root/cluster.json"
PID = "$(cat /run/osvc_ha/node/node.pid)"
UNINSTALL = """
from osvc_ha.host import Host
from osvc_ha.admin.install.node_process import plan_steps, take_step
for step in list(plan_steps(True, Host())):
    take_step(step, Host())
    print(step.do)
"""


class Node:
    """Has the services `first` and `second`. The follower of each keeps a config of HAProxy right."""

    def __init__(self, machines):
        self.machines = machines
        self.publish(7001)

    def run(self, line):
        return self.machines.run("n1", ["sh", "-c", line], 120)

    def sh(self, line):
        done = self.run(line)
        assert done.code == 0, (line, done)
        return done.out.strip()

    def publish(self, *ports):
        own = {"scope": ["n1"], "instances": {"n1": {"avail": "up"}}}
        objects = {"prod/svc/first": own, "prod/svc/second": own}
        for number, port in enumerate(ports):
            labels = {"osvc.l4.enable": "true", "osvc.l4.port": str(port), "osvc.l4.target_port": "9"}
            objects[f"prod/svc/web{number}"] = {**own, "config": {"env": labels}}
        nodes = {"n1": {"alive": True, "labels": {"osvc_ha_address": self.machines.addresses["n1"]}}}
        head = {"format": "osvc-ha-snapshot", "version": 1, "local": "n1", "cluster": {"id": "lab", "name": "lab"}}
        self.sh(f"echo '{json.dumps({**head, 'nodes': nodes, 'objects': objects})}' >/root/new; mv /root/new {SNAPSHOT}")

    def begin_node_process(self):
        self.sh(f"setsid {CLI} node --snapshot {SNAPSHOT} >/root/node.log 2>&1 </dev/null &")
        wait_until("the node process", lambda: "has begun" in self.run("cat /root/node.log").out, 60, 0.1)

    def call(self, verb, name, more=f"--snapshot {SNAPSHOT}", program=CLI):
        """As agent 3 calls the resource. A call with --snapshot runs in a process of its own."""
        keywords = shlex.quote(f"haproxy.config_file=/root/{name}.cfg haproxy.runtime_dir=/run/{name}")
        return self.run(
            f"OPENSVC_NAME=prod/svc/{name} OPENSVC_RID=app#2 OSVC_HA_KEYWORDS={keywords} {program} resource follow {verb} {more}"
        )

    def do(self, verb, name, **how):
        done = self.call(verb, name, **how)
        assert done.code == 0, done

    def seen(self, name):
        return json.loads(self.run(f"cat /run/osvc_ha/prod.{name}/watch.json").out or '{"pid": 0, "looked_at": 0}')

    @contextmanager
    def holding_up(self, name):
        """The follower hangs before its next step."""
        self.sh(f"setsid flock /run/{name}/lock sh -c 'touch /root/held; until test -e /root/free; do sleep 0.1; done' >/dev/null 2>&1 &")
        wait_until("the lock", lambda: self.run("test -e /root/held").code == 0, 60, 0.1)
        yield
        self.sh("touch /root/free")

    def await_port(self, name, port):
        wait_until(f"port {port} in {name}.cfg", lambda: self.run(f"grep -q :{port} /root/{name}.cfg").code == 0, 60, 0.1)


@pytest.fixture
def node():
    machines = namespaces.Machines(1)
    try:
        machines.boot("n1", namespaces.Contents())
        yield Node(machines)
    finally:
        machines.close()


def test_followers_share_one_process_and_keep_their_own_logs_and_ends(node):
    """The second follower's lock is held, so it hangs in each step. The first follows all the same. One port has all metrics."""
    node.begin_node_process()
    for name, more in (("first", "--set metrics_port=9100"), ("second", "")):
        node.do("start", name, more=f"--snapshot {SNAPSHOT} {more}")
        node.await_port(name, 7001)
    for route, paths in (("metrics", ["first"]), ("all", ["first", "second"])):
        assert re.findall(r'osvc_ha_up{path="prod/svc/(\w+)', node.sh(f"busybox wget -qO- http://127.0.0.1:9100/{route}")) == paths
    assert node.seen("first")["pid"] == node.seen("second")["pid"] == int(node.sh(f"echo {PID}"))
    with node.holding_up("second"):
        node.publish(7002)
        node.await_port("first", 7002)
        assert node.run("grep :7002 /root/second.cfg").code == 1
    node.await_port("second", 7002)
    assert node.sh("grep -c 'write config' /run/osvc_ha/prod.first/watch.log") == "2"
    node.do("stop", "second")
    node.publish(7003)
    node.await_port("first", 7003)
    assert node.call("status", "second").code == 1 and node.run("grep :7003 /root/second.cfg").code == 1
    assert node.sh("ls /run/osvc_ha/prod.second") == "watch.log"


def test_many_changes_at_once_cause_one_reload(node):
    """Twenty that come one by one while the follower is busy cause one more, beside that for the first of them."""

    def count_reloads(last_port):
        wait_until("the last port", lambda: f":{last_port} " in node.sh("ss -ltn"), 60, 0.1)
        return node.sh("cat /run/osvc_ha/prod.first/watch.log").count("reload haproxy")

    node.begin_node_process()
    node.sh(f"{CLI} apply haproxy --verb start --snapshot {SNAPSHOT} --set config_file=/root/first.cfg --set runtime_dir=/run/first")
    node.do("start", "first")
    node.publish(*range(7001, 7021))
    assert count_reloads(7020) == 1
    with node.holding_up("first"):
        for last in range(7021, 7041):
            node.publish(*range(7001, last + 1))
    assert count_reloads(7040) in (2, 3)


def test_a_status_check_imports_no_driver_unless_the_node_process_is_silent(node):
    """Both ways give the same answer. An account without root gets none."""
    node.begin_node_process()
    node.do("start", "first")

    def check():
        done = node.call("status", "first", "", f"{sys.executable} -X importtime -m osvc_ha.cli")
        return done.code, [line for line in done.out.splitlines() if not line.startswith("last look")], "osvc_ha.host" in done.err

    code, lines, has_imported = check()
    assert (code, has_imported) == (0, False) and "haproxy: down" in lines
    stranger = "import socket; socket.socket(socket.AF_UNIX).connect('/run/osvc_ha/node/node.sock')"
    assert "PermissionError" in node.run(f'setpriv --reuid 4711 --regid 4711 --clear-groups /usr/bin/python3 -c "{stranger}"').err
    node.sh("chmod 777 /run/osvc_ha/node /run/osvc_ha/node/node.sock")
    listening = stranger.replace("socket.socket(socket.AF_UNIX).", "peer = socket.socket(socket.AF_UNIX); peer.") + "; print(peer.recv(99))"
    assert node.sh(f'setpriv --reuid 4711 --regid 4711 --clear-groups /usr/bin/python3 -c "{listening}"') == "b''"
    node.sh(f"kill -STOP {PID}")
    assert check() == (0, lines, True)


def test_the_first_start_begins_it_and_its_jobs_outlive_a_kill_and_a_hang(node):
    """This node process has no agent, so its followers only report that. A stop ends the stopped process, and the other job goes on."""
    for name in ("first", "second"):
        node.do("start", name)

    def await_next_process(before):
        wait_until("a check by the next process", lambda: (seen := node.seen("first"))["pid"] != before and seen["looked_at"], 60, 0.1)

    killed = node.seen("first")["pid"]
    node.sh(f"kill -KILL {killed}")
    await_next_process(killed)
    stopped = node.seen("first")["pid"]
    node.sh(f"kill -STOP {stopped}")
    node.do("stop", "second", more="")
    await_next_process(stopped)
    assert [node.call("status", name).code for name in ("first", "second")] == [0, 1]
    assert node.run(f"test -e /proc/{stopped}/fd/0").code == 1


def test_an_uninstall_ends_it_also_after_a_drain(node):
    """No service runs on the node then."""
    node.sh(f"{sys.executable} -c 'from osvc_ha.agents.drained import *; begin_telling(Host())'")
    assert node.sh(f"{sys.executable} -c '{UNINSTALL}'").startswith("end")
    assert node.run(f"kill -0 {PID}").code
