"""Containers reach their stores by the usual names, on one node with a real engine. Each Redis listens at its listener's port."""

import json
import shutil
import sys

import pytest

from osvc_ha.cluster.types import HELD_AT
from osvc_ha.lab.processes import wait_until
from tests.support.nodes import containers, namespaces
from tests.support.sites import applications
from tests.support.sites.applications import labels_of

WHY_NOT = namespaces.why_not() or containers.why_not()
pytestmark = [pytest.mark.timeout(400), pytest.mark.skipif(bool(WHY_NOT), reason=WHY_NOT)]
CLI = containers.Image("localhost/redis-cli:lab", lambda: shutil.which("redis-cli"), ("redis-cli",))
WEB = containers.Image("localhost/web:lab", lambda: shutil.which("busybox"), ("httpd", "sh", "cat"))
# The first has the port that the containers use, on all addresses.
STORES = {"first": 6379, "second": 7000}
JOBS = "ls /run/osvc_ha/node/jobs"


class Node:
    def __init__(self, machines, engine):
        self.machines, self.engine, self.objects = machines, engine, {}
        self.agent = "3"
        self.frozen = False
        self.sh("umask 077; echo admins >/root/password")
        for name, port in STORES.items():
            self.sh(f"cd /root; echo 'requirepass admins' >{name}.conf; redis-server /root/{name}.conf --port {port} --daemonize yes")
            labels = {"osvc.l4.enable": "true", "osvc.l4.check": "redis", "osvc.l4.port": str(port)}
            self.declare(name, labels, {"app#1": {"type": "haredis", "password_file": "/root/password"}})

    def sh(self, line, must=True):
        done = self.machines.run("n1", ["sh", "-c", line], 120)
        assert done.code == 0 or not must, (line, done)
        return (done.out if must else done.out + done.err).strip()

    def declare(self, name, env, sections=None):
        config = {"env": env, **(sections or {"container#1": {"name": name}})}
        self.objects[f"prod/svc/{name}"] = {"scope": ["n1"], "instances": {"n1": {"avail": "up"}}, "config": config}
        nodes = {"n1": {"alive": True, "frozen": self.frozen, "labels": {"osvc_ha_address": self.machines.addresses["n1"]}}}
        head = {"format": "osvc-ha-snapshot", "version": 1, "local": "n1", "cluster": {"id": "lab", "name": "lab"}, "agent": self.agent}
        self.sh(f"echo '{json.dumps({**head, 'nodes': nodes, 'objects': self.objects})}' >/root/cluster.json")

    def do(self, verb, name, more="", rid=""):
        words = f"resource application {verb} --service prod/svc/{name} --snapshot /root/cluster.json --set engine={self.engine} {more}"
        variables = f"OPENSVC_RID={rid}" if rid else ""
        return self.sh(f"{variables} {sys.executable} {applications.__file__} /root/secs {words}", verb != "status")

    def run_node_process(self, variables=""):
        """The watcher asks the agent whether the instance is frozen. Here the snapshot answers."""
        self.sh(f"{variables} setsid {sys.executable} -m osvc_ha.cli node --snapshot /root/cluster.json >/root/node.log 2>&1 </dev/null &")
        wait_until("the node process", lambda: "has begun" in self.sh("cat /root/node.log", False), 60, 0.1)

    def run(self, name, command, image=CLI, options="--rm --user 4711"):
        own = f"/run/osvc_ha/applications/prod.{name}"
        mounts = f"-v {own}/hosts:/etc/hosts:ro -v {own}/bindings:/run/bindings:ro"
        return self.sh(f"{self.engine} run {options} --net osvc-ha.prod.{name} --env-file {own}/env {mounts} {image.name} {command}", False)


@pytest.fixture(params=["podman", "docker"])
def node(request):
    if request.param == "docker" and containers.why_not_docker():
        pytest.skip(containers.why_not_docker())
    machines = namespaces.Machines(1)
    try:
        machines.boot("n1", namespaces.Contents())
        (containers.run_docker if request.param == "docker" else containers.configure)(machines, "n1")
        for image in (CLI, WEB):
            containers.build(machines, "n1", request.param, image)
        yield Node(machines, request.param)
    finally:
        machines.close()


def test_two_applications_call_different_stores_redis(node):
    """One needs no password, and nobody else gets in that way. A purge leaves no network, process or file."""
    links = node.sh("ls /sys/class/net")
    node.declare("shop", labels_of("redis", "second", password=False, database=3))
    node.declare("wiki", labels_of("redis", "first", variable="CACHE"))
    for name in ("shop", "wiki"):
        node.do("provision", name)
    assert node.run("shop", "redis-cli -h redis set who shop") == "OK"
    assert "NOPERM" in node.run("shop", "redis-cli -h redis flushall")
    assert "NOAUTH" in node.run("wiki", "redis-cli -h redis ping")
    [uri] = set(node.run("wiki", "sh -c 'echo $CACHE $REDIS_URL; cat /run/bindings/redis/uri'", WEB).split())
    assert uri.endswith("@redis:6379/0") and node.run("wiki", f"redis-cli --no-auth-warning -u {uri} set who wiki") == "OK"
    assert [node.sh(f"redis-cli -a admins {where} get who") for where in ("-p 7000 -n 3", "-p 6379")] == ["shop", "wiki"]

    address = node.sh("grep redis /run/osvc_ha/applications/prod.shop/hosts").split()[0]
    assert "PONG" not in node.sh(f"redis-cli -h {address} ping", False)
    assert "PONG" not in node.run("wiki", f"sh -c 'echo PING | busybox nc -w 2 {address} 6379'".replace("busybox", WEB.find()), WEB)
    assert "Permission denied" in node.sh(
        "setpriv --reuid 4711 --regid 4711 --clear-groups cat /run/osvc_ha/applications/prod.wiki/env", False
    )

    node.sh(f"{node.engine} network prune --force")
    node.do("provision", "shop")
    assert node.run("shop", "redis-cli -h redis get who") == "shop"
    node.declare(
        "shop", {**labels_of("redis", "second", password=False, database=3), **labels_of("queue", "second", password=False, database=4)}
    )
    node.do("provision", "shop")
    assert [node.run("shop", f"redis-cli -h {host} exists who") for host in (address, "queue")] == ["1", "0"]
    for name in ("shop", "wiki"):
        node.do("unprovision", name)
    assert node.sh("ls /sys/class/net") == links and node.sh("ip netns; pgrep -r S haproxy; ls /run/osvc_ha/applications") == ""


def test_the_status_names_a_container_that_fails_its_check_or_dies(node):
    """There is no agent here that could restart it."""
    node.declare("shop", {})
    node.do("provision", "shop")
    node.sh("mkdir /root/pages; touch /root/pages/ready")
    node.run("shop", "httpd -f -h /pages", WEB, "-d --name shop -v /root/pages:/pages")
    keywords = "--set health=http:/ready --set health_interval=1"
    node.do("start", "shop", keywords)
    for change, said in (
        ("true", "health: healthy"),
        ("rm /root/pages/ready", "the answer is 404"),
        (f"{node.engine} kill shop", "does not run"),
    ):
        node.sh(change)
        wait_until(said, lambda said=said: said in node.do("status", "shop", keywords), 60, 0.5)
    node.do("stop", "shop")
    assert node.sh(JOBS) == ""


@pytest.mark.parametrize("node", ["docker"], indirect=True)
def test_a_container_that_may_end_is_restarted_only_after_a_failure(node):
    """The first fails twice and gives up, the second finishes at once, the third finishes at its second run."""
    scripts = {"1bad": ("1", "exit 3"), "2good": ("unlimited", "true"), "3late": ("unlimited", "test -e /ran || ! : >/ran")}
    labels = {f"osvc.on_failure.{name}": limit for name, (limit, _) in scripts.items()}
    node.declare("shop", labels, {f"container#{name}": {"name": name, "optional": "true"} for name in scripts})
    own = "/run/osvc_ha/applications/prod.shop"
    node.run_node_process()
    node.do("start", "shop", "--set health_interval=1")
    wait_until("a warning", lambda: "1bad has no container" in node.sh(f"cat {own}/health"), 60, 0.2)
    node.do("stop", "shop")
    node.sh("mkdir /root/runs")
    for name, (_, script) in scripts.items():
        node.run("shop", f"sh -c 'echo {name} >>/runs/all; {script}'", WEB, f"--name {name} -v /root/runs:/runs")
    node.do("start", "shop", "--set health_interval=1")
    wait_until("the last failure", lambda: "1bad has ended with exit code 3, and is not" in node.sh(f"cat {own}/health", False), 90, 0.2)
    wait_until("five runs", lambda: node.sh("sort /root/runs/all").split() == ["1bad", "1bad", "2good", "3late", "3late"], 60, 0.2)


def test_a_proxy_that_is_replaced_or_removed_has_not_died(node):
    """The node process reports the end of each named process, and the agent would then restart the resource."""
    node.declare("shop", labels_of("redis", "second"))
    for labels in (labels_of("queue", "first"), {}):
        node.do("start", "shop", rid="app#1")
        assert node.sh("cut -d' ' -f1 /run/osvc_ha/servers/*") == node.sh("cat /run/osvc_ha/applications/prod.shop/proxy.pid")
        node.declare("shop", labels)
        node.do("provision", "shop")
        assert node.sh("ls /run/osvc_ha/servers") == ""


@pytest.mark.parametrize("node", ["docker"], indirect=True)
@pytest.mark.parametrize("agent", ["3", "2.1"])
def test_a_container_that_a_person_has_stopped_waits_for_its_start(node, agent):
    """The second one is restarted after a failure, and ends with 137 here. A script notes the orders for the agent."""
    node.agent = agent
    sections = {"container#1": {"name": "shop"}, "container#2": {"name": "side", "optional": "true"}}
    node.declare("shop", {"osvc.on_failure.2": "unlimited"}, sections)
    node.do("provision", "shop")
    node.sh("mkdir -p /root/agent/var/lsnr; : >/root/orders")
    node.sh("cd /root/agent; printf '#!/bin/sh\\necho $2 >>/root/orders\\n' >om; chmod +x om")
    for name in ("shop", "side"):
        node.run("shop", "httpd -f", WEB, f"-d --name {name} --stop-timeout 0")
    node.run_node_process("OSVC_ROOT_PATH=/root/agent PATH=/root/agent:$PATH")
    node.do("start", "shop", "--set health_interval=1")
    own = "/run/osvc_ha/applications/prod.shop"

    def await_state(said, marked):
        marks = "cd /root/agent/var/namespaces/prod/svc/shop 2>/dev/null && ls */stopped 2>/dev/null; true"
        wait_until(said, lambda: said in node.sh(f"cat {own}/health") and node.sh(marks).count("stopped") == marked, 60, 0.2)

    await_state("healthy", 0)
    node.sh("docker stop shop side")
    await_state("container#1 was stopped by a person; `docker start shop`", 2)
    assert node.sh("docker ps -q") == ""
    node.sh("docker start shop")
    await_state("container#2 was stopped", 1)
    node.sh("docker start side")
    await_state("healthy", 0)
    assert node.sh("uniq /root/orders").split() == {"3": [], "2.1": ["freeze", "thaw"]}[agent]
    assert "again" not in node.sh(f"grep -v 'was stopped' {own}/log") and "restarts it" not in node.sh(f"cat {own}/log")
    node.sh("docker kill shop")
    await_state("does not run", 0)
    assert "the agent restarts it" in node.sh(f"cat {own}/log")


@pytest.mark.parametrize("node", ["docker"], indirect=True)
def test_the_watcher_restarts_a_crashed_container_while_its_node_is_held(node):
    """The agent restarts nothing there. A person's `docker stop` still holds."""
    node.frozen = True
    node.declare("shop", {})
    node.do("provision", "shop")
    node.sh(f"mkdir -p /root/agent/var/lsnr /root/agent/var/node; touch -d @{HELD_AT:.0f} /root/agent/var/node/frozen")
    node.run_node_process("OSVC_ROOT_PATH=/root/agent")
    node.run("shop", "httpd -f", WEB, "-d --name shop --stop-timeout 0")
    node.do("start", "shop", "--set health_interval=1")
    own = "/run/osvc_ha/applications/prod.shop"

    def await_log(said, count):
        wait_until(said, lambda: node.sh(f"cat {own}/log").count(said) >= count, 60, 0.2)

    await_log("healthy", 1)
    node.sh("docker kill shop")
    await_log("healthy", 2)
    assert node.sh("docker ps -q") != ""
    node.sh("docker stop shop")
    await_log("was stopped by a person", 1)
    assert node.sh("docker ps -q") == ""


@pytest.mark.parametrize("node", ["docker"], indirect=True)
def test_an_imported_container_keeps_its_files_through_a_crash(node):
    """One of another version is left to the agent, which makes a new one."""
    sections = {f"container#{name}": {"name": name, "run_args": "--label=osvc-ha.version=2"} for name in ("new", "old")}
    node.declare("shop", {"compose_digest": "2"}, sections)
    node.do("provision", "shop")
    node.sh("mkdir -p /root/agent/var/lsnr")
    node.run_node_process("OSVC_ROOT_PATH=/root/agent")
    for name, version in (("new", 2), ("old", 1)):
        node.run("shop", "sh -c 'echo run >>/runs; httpd -f'", WEB, f"-d --name {name} --label osvc-ha.version={version}")
    node.do("start", "shop", "--set health_interval=1")
    log = "cat /run/osvc_ha/applications/prod.shop/log"
    wait_until("the first check", lambda: "healthy" in node.sh(log), 60, 0.2)
    node.sh("docker kill new old")
    wait_until("the second run", lambda: node.sh("docker exec new cat /runs", False) == "run\nrun", 60, 0.2)
    wait_until("the agent's turn", lambda: "container#old does not run; the agent restarts it" in node.sh(log), 60, 0.2)
    assert node.sh("docker ps --format '{{.Names}}'") == "new"


@pytest.mark.parametrize("node", ["docker"], indirect=True)
def test_the_watcher_follows_a_container_through_a_restart_of_the_engine(node):
    """What it has kept of the engine's answers ends with the stream of events. The engine's own stop is no person's wish."""
    node.declare("shop", {})
    node.do("provision", "shop")
    node.sh("mkdir -p /root/agent/var/lsnr")
    node.run_node_process("OSVC_ROOT_PATH=/root/agent")
    node.run("shop", "httpd -f", WEB, "-d --name shop --stop-signal KILL")
    keywords = "--set health=tcp --set health_interval=1"
    node.do("start", "shop", keywords)

    def await_status(said):
        wait_until(said, lambda: said in node.sh("cat /run/osvc_ha/applications/prod.shop/health"), 60, 0.2)

    await_status("healthy")
    node.sh("kill $(cat /run/docker.pid); while test -e /run/docker.pid; do sleep 0.1; done")
    await_status("does not run")
    containers.start_docker(node.machines, "n1")
    assert node.sh("find /root/agent -name stopped") == ""
    node.sh("docker start shop")
    await_status("healthy")


@pytest.mark.parametrize("node", ["docker"], indirect=True)
def test_a_standby_has_its_network_and_files_before_the_failover(node):
    """A prune removes the network, and it is made again. A missing image is named. No container is left to be started again."""
    container = {"name": "shop", "image": "localhost:1/none:1", "rm": "true"}
    sections = {"container#1": container, "app#1": {"type": "haapplication", "engine": "docker"}}
    node.sh(f"docker create --name shop {WEB.name} httpd -f")
    node.declare("shop", {}, sections)
    snapshot = json.loads(node.sh("cat /root/cluster.json"))
    snapshot["nodes"]["n2"] = {"alive": True, "labels": {"osvc_ha_address": "10.77.0.2"}}
    snapshot["objects"]["prod/svc/shop"].update(scope=["n2", "n1"], instances={"n1": {"avail": "down"}, "n2": {"avail": "up"}})
    node.sh(f"echo '{json.dumps(snapshot)}' >/root/cluster.json")
    node.run_node_process()
    for _ in range(2):
        wait_until("the network", lambda: "osvc-ha.prod.shop" in node.sh("docker network ls"), 60, 0.5)
        wait_until("the files", lambda: "hosts" in node.sh("ls /run/osvc_ha/applications/prod.shop", False), 60, 0.2)
        wait_until("a warning", lambda: "it lacks the image localhost:1/none:1" in node.sh("cat /run/osvc_ha/node/node.log"), 60, 0.2)
        assert node.sh("docker ps -aq") == ""
        node.sh("docker network prune --force")


def test_a_container_gets_its_files_and_waits_for_the_health_of_another(node):
    """This is the trigger of an imported container. A missing key refuses the start."""
    sections = {"container#1": {"name": "shop"}, "app#1": {"type": "haapplication", "engine": node.engine}}
    node.declare("shop", {**labels_of("redis", "second"), "osvc.file.login": "sec/shop/text 0400 4711:0"}, sections)
    prepare = f"{sys.executable} {applications.__file__} /root/secs prepare prod/svc/shop --snapshot /root/cluster.json --store redis"
    assert "prod/sec/shop has no key text" in node.sh(prepare, False)
    node.sh("mkdir -p /root/secs/prod/sec/shop; echo 'as <osvc.bind.redis.user>' >/root/secs/prod/sec/shop/text")
    assert "the container api is not running" in node.sh(f"{prepare} --healthy api", False)
    options = "--rm --user 4711 -v /run/osvc_ha/applications/prod.shop/files/login:/login"
    assert node.run("shop", "cat /login", WEB, options) == "as osvc_bind.prod.shop.redis.a"
    node.do("unprovision", "shop")
    assert not node.sh("ls /run/osvc_ha/applications")
