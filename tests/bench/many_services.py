"""Many applications.

A Compose project of busybox web servers goes through `osvc-ha import compose --deploy`, on three nodes that boot, with the timers of
`doctor --fix`. Half have a health check, a third use one Redis, and a sixth one PostgreSQL. An earlier import has made both stores.
All three nodes share the machine's cores.
The figures of 2027-01-04 are from an importer that gave each service a network of its own, and took the stores from the nodes' packages.
`STACKS=3:24` measures only agent 3 with 24 applications.

Then all applications are moved to one node, which loses power. The agents' decision counts as the earliest that their timers allow. The
baseline is the same containers as plain OpenSVC services, with the same order of nodes, asked at their own ports. Docker Swarm runs them
on new nodes, with three managers, without stores or health checks.

Our CPU is that of our Python processes and of the programs that they run. It includes `om exec`, which agent 3 runs in the same process
before each call of a driver; its cost is that of `om exec true` on the idle node, times the calls that are no trigger.
The idle figures are of the busiest node, over two minutes. The bench adds checks of a fifth of the
applications to those that the agent has scheduled. Agent 2.1 is Python too, so its CPU is not told from ours.
"""

from __future__ import annotations

import json
import os
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from pathlib import Path

from agent_stage import agents

# isort: split
from stage import Say

from osvc_ha.agents.om import sections_in
from osvc_ha.cluster.timers import find_earliest_takeover
from osvc_ha.lab.report import Case
from osvc_ha.planner.errors import ApplyError
from tests.support.calls.pasted import blocks
from tests.support.clusters.boot_lab import BootLab
from tests.support.nodes import boot_image, node_costs
from tests.support.sites.compose_stack import make_store_images

LEAST_RUNS = 1
# The CPU of a failover is counted for FAILOVER_SECONDS with 24 applications, and for longer with more.
IDLE_SECONDS, FAILOVER_SECONDS, CHECKS, LONG, FEW = 120, 40, 20, 1800, 6
OUR_PORTS, PLAIN_PORTS = 8100, 9200
MOVED_AT_ONCE = 8
# Key -> what is measured, its unit, and its limit.
KINDS = {
    "plain import": ("the import, beside creating and provisioning plain services", "s", None),
    "idle cpu": ("idle, our share of a core on a node", "%", 3.0),
    "idle memory": ("idle, our memory on a node", "MB", 120.0),
    "node cpu": ("idle, the share of a core of all that runs on a node, beside that with one application", "%", None),
    "node memory": ("idle, the memory of all that runs on a node, beside that with one application", "MB", None),
    "cpu growth": (f"idle, our share of a core, beside that with {FEW} applications", "%", 1.5),
    "memory growth": (f"idle, our memory, beside that with {FEW} applications", "MB", 1.5),
    "check": ("our CPU for one status check, without om exec", "ms", 30.0),
    "bound check": ("the same with logins to Redis and PostgreSQL, which it tries", "ms", 30.0),
    "crash": ("a container crashes, until it runs again", "s", 5.0),
    "decided": ("power cut, from the agents' decision to the last answer", "s", 1.5),
    "cut": ("power cut, from the cut to the last answer, beside Docker Swarm", "s", 1.0),
    "share": ("power cut, our CPU, beside that of the agents and the engines", "s", 0.5),
    "own share": ("the same, with om exec counted as the agent's", "s", None),
}
# (agent, applications) -> the keys of its figures.
STACKS = {
    ("3", 24): (
        "plain import",
        "idle cpu",
        "idle memory",
        "node cpu",
        "node memory",
        "check",
        "bound check",
        "crash",
        "decided",
        "cut",
        "share",
        "own share",
    ),
    ("3", 60): (
        "plain import",
        "idle cpu",
        "idle memory",
        "cpu growth",
        "memory growth",
        "check",
        "crash",
        "decided",
        "cut",
        "share",
        "own share",
    ),
    ("2.1", 24): ("plain import", "crash", "decided"),
}


def make_case(version: str, count: int, key: str) -> Case:
    """Only the figures of agent 3 have limits."""
    what, unit, limit = KINDS[key]
    return Case(f"agent {version}, {count} applications: {what}", unit, (), limit if version == "3" else None)


FIGURES = tuple(make_case(*stack, key) for stack, keys in STACKS.items() for key in keys)
IMAGE = """cd $(mktemp -d); chmod 755 .; cp /bin/busybox .; mkdir bin; ln -s ../busybox bin/sh
tar -c . | docker import --change 'CMD ["/bin/sh", "-c", "trap exit TERM; /busybox httpd -f -h / & wait"]' - example/web:1
sync"""
HEALTH = {"test": ["CMD", "/busybox", "wget", "-qO/dev/null", "http://127.0.0.1/bin/sh"], "interval": "30s"}
PLAIN = """[DEFAULT]
nodes = {nodes}
orchestrate = ha
[container#1]
type = docker
image = example/web:1
rm = true
shared = true
start_timeout = 60s
"""
AWAIT = """
import sys, time, urllib.request
waiting = {port: sys.argv[1].split() for port in sys.argv[2:]}
def answers(address, port):
    try:
        return urllib.request.urlopen(f"http://{address}:{port}/bin/sh", timeout=0.2).status == 200
    except OSError:
        return False
for port in waiting:
    while not any(answers(address, port) for address in waiting[port]):
        time.sleep(0.3)
"""
TIME_CHECKS = f"""
import os, resource, subprocess, sys
def read_cpu():
    node = open("/proc/" + open("/run/osvc_ha/node/node.pid").read().strip() + "/stat").read().split()
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) + sum(map(int, node[13:17])) / os.sysconf("SC_CLK_TCK")
variables = dict(os.environ, OPENSVC_NAME=sys.argv[1], OPENSVC_RID="app#1application", OSVC_HA_ENGINE="docker")
before = read_cpu()
for _ in range({CHECKS}):
    assert subprocess.run(["osvc-ha", "resource", "application", "status"], env=variables, capture_output=True).returncode == 0
print(1000 * (read_cpu() - before) / {CHECKS})
"""
TIME_EXEC = f"""
import resource, subprocess
for _ in range({CHECKS}):
    subprocess.run(["om", "exec", "--", "/bin/true"], check=True)
print(sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) / {CHECKS})
"""


def measure(runs: int, say: Say) -> list[Case]:
    """One cluster and one run for each stack, whatever is asked for: a run takes a quarter of an hour."""
    if reason := boot_image.why_not():
        say(f"{reason}: not measured")
        return []
    chosen, cases = os.environ.get("STACKS", "").split(), []
    for agent in agents(say):
        for version, count in STACKS:
            if version == agent.version and (not chosen or f"{version}:{count}" in chosen):
                try:
                    cases += measure_stack(agent, count, say)
                except AssertionError as error:
                    raise ApplyError(str(error)) from error
    return cases


def measure_stack(agent, count: int, say: Say) -> list[Case]:
    """Our own figures, and then those of Swarm."""
    keys = STACKS[agent.version, count]
    with closing(BootLab(agent, "13")) as lab:
        figures = Stack(lab, count, keys, say).measure_all()
    if "cut" in keys:
        with closing(BootLab(agent, "13")) as lab:
            figures["cut"] += (Stack(lab, count, keys, say).time_swarm(),)
    return [replace(make_case(agent.version, count, key), runs=figures[key][:1], baseline=figures[key][1:]) for key in keys]


def describe_project(count: int) -> str:
    """The Compose file, with that many applications beside the first."""
    web = {"image": "example/web:1", "restart": "unless-stopped"}
    redis, postgres = {"REDIS_URL": "redis://cache:6379"}, {"DATABASE_URL": "postgres://app:a-long-secret@db/app"}
    login = {"POSTGRES_USER": "app", "POSTGRES_PASSWORD": "a-long-secret", "POSTGRES_DB": "app"}
    services = {
        "cache": {**web, "image": "redis:7", "command": ["redis-server", "--protected-mode", "no"]},
        "db": {**web, "image": "postgres:15", "command": ["postgres"], "environment": login, "volumes": ["db:/var/lib/postgresql/data"]},
        "first": {**web, "environment": {**redis, **postgres}},
    }
    for number in range(1, count + 1):
        variables = redis if number % 3 == 0 else postgres if number % 6 == 1 else {}
        own = {"ports": [f"{OUR_PORTS + number}:80"], "environment": variables}
        services[f"web{number}"] = {**web, **own, **({"healthcheck": HEALTH} if number % 2 else {})}
    return json.dumps({"services": services, "volumes": {"db": None}})


class Stack:
    """The project on one cluster. keys: the figures that are wanted."""

    def __init__(self, lab: BootLab, count: int, keys: tuple[str, ...], say: Say) -> None:
        self._lab, self._keys, self._say = lab, keys, say
        self._numbers = range(1, count + 1)
        self._figures: dict[str, tuple[float, ...]] = {}

    def measure_all(self) -> dict[str, tuple[float, ...]]:
        """Return key -> the value, and its baseline if it has one."""
        lab = self._lab
        lab.start()
        lab.paste(blocks(lab.agent.version), "4. For a Compose project")
        for name in lab.names:
            self._run(name, IMAGE)
            lab.file(name, "/root/node_costs.py").write_text(Path(node_costs.__file__).read_text())
        make_store_images(lab, "n1")
        self._measure_import()
        self._measure_crash()
        self._measure_failover()
        return self._figures

    def time_swarm(self) -> float:
        """Return the seconds from a power cut to the last answer. The ports are the nodes' own, because not every kernel has IPVS."""
        lab = self._lab
        for name in lab.names:
            lab.unpack(name)
            self._run(name, f"systemctl start docker; {IMAGE}")
        manager = lab.machines.addresses["n1"]
        self._run("n1", f"docker swarm init --advertise-addr {manager}; echo y | docker network rm ingress")
        token = lab.shell("n1", "docker swarm join-token -q manager").strip()
        for name in lab.others("n1"):
            self._run(name, f"docker swarm join --availability pause --token {token} {manager}:2377")
        web = {"image": "example/web:1", "networks": ["outer"], "deploy": {"endpoint_mode": "dnsrr"}}
        services = {f"web{n}": {**web, "ports": [{"target": 80, "published": OUR_PORTS + n, "mode": "host"}]} for n in self._numbers}
        stack = {"version": "3.8", "networks": {"outer": {"external": True, "name": "bridge"}}, "services": services}
        lab.file("n1", "/root/stack.yml").write_text(json.dumps(stack))
        self._run("n1", "docker stack deploy --resolve-image never -c /root/stack.yml stack")
        self._await_answers(["n1"], OUR_PORTS)
        self._run("n1", "docker node update --availability active n2; docker node update --availability active n3")
        lab.wait("three ready managers", lambda: lab.shell("n2", "docker node ls").count("Ready") == len(lab.names))
        self._note("swarm", self._cut_power(["n2", "n3"], OUR_PORTS))
        return self._figures["swarm"][0]

    def _note(self, key: str, *values: float) -> None:
        self._say(f"{key}: {', baseline '.join(f'{value:.1f}' for value in values)}; load {os.getloadavg()[0]:.0f}")
        self._figures[key] = values

    def _run(self, name: str, line: str) -> float:
        """Return the seconds that a shell line takes."""
        began = time.monotonic()
        done = self._lab.machines.run(name, ["sh", "-ec", line], LONG)
        assert done.code == 0, f"{name}: {line}: {done.words}"
        return time.monotonic() - began

    def _import_project(self, count: int) -> float:
        self._lab.file("n1", "/root/stack/compose.yaml").write_text(describe_project(count))
        return self._run("n1", "cd /root/stack; osvc-ha import compose --deploy 2>/root/log || ! tail /root/log >&2")

    def _measure_import(self) -> None:
        self._run("n1", "mkdir /root/stack")
        few = range(1, FEW if "cpu growth" in self._keys else 1)
        self._import_project(len(few))
        before = self._read_idle_costs(few) if "idle cpu" in self._keys else {}
        self._note("import", self._import_project(len(self._numbers)))
        self._await_answers(["n2"], OUR_PORTS)
        after = self._read_idle_costs(self._numbers) if before else {}
        for kind in ("cpu", "memory") if before else ():
            self._note(f"idle {kind}", after[f"our {kind}"])
            self._note(f"{kind} growth", after[f"our {kind}"], before[f"our {kind}"])
            self._note(f"node {kind}", after[f"all {kind}"], before[f"all {kind}"])

    def _read_costs(self, names: tuple[str, ...], seconds: int) -> list[dict]:
        def read(name: str) -> dict:
            return json.loads(self._lab.machines.run(name, ["python3", "/root/node_costs.py", str(seconds)], LONG).out)

        with ThreadPoolExecutor(len(names)) as pool:
            return list(pool.map(read, names))

    def _read_idle_costs(self, numbers: range) -> dict[str, float]:
        """Return the percent of a core and the megabytes, of our processes and of all."""
        lab = self._lab
        lab.await_serving()
        scheduled = "; ".join(f"om stack/svc/web{number} instance status -r" for number in numbers[::5])
        with ThreadPoolExecutor(1) as beside:
            reading = beside.submit(self._read_costs, lab.names, IDLE_SECONDS)
            for name in lab.names:
                self._run(name, f"sleep 5\n{scheduled}")
        costs = reading.result()
        self._say(f"idle, n1: {json.dumps(costs[0])}")
        return {
            "our cpu": max(100 * cost["seconds"]["ours"] / IDLE_SECONDS for cost in costs),
            "our memory": max(cost["megabytes"]["ours"] for cost in costs),
            "all cpu": max(100 * sum(cost["seconds"].values()) / IDLE_SECONDS for cost in costs),
            "all memory": max(sum(cost["megabytes"].values()) for cost in costs),
        }

    def _measure_crash(self) -> None:
        lab = self._lab
        lab.await_serving()
        for key, path in (("check", "stack/svc/web2"), ("bound check", "stack/svc/first")):
            (home,) = lab.cluster("n1").object(path).placed()
            if key in self._keys:
                self._note(key, float(lab.machines.run(home, ["python3", "-c", TIME_CHECKS, path], LONG).out))
        is_running = "docker inspect -f {{.State.Running}} stack.first 2>&1 | grep -q true"
        self._note("crash", self._run(home, f"docker kill stack.first; until {is_running}; do sleep 0.2; done"))

    def _await_answers(self, names: list[str], base: int) -> None:
        addresses = " ".join(self._lab.machines.addresses[name] for name in names)
        argv = self._lab.machines.outside(["python3", "-c", AWAIT, addresses, *(str(base + number) for number in self._numbers)])
        done = self._lab.machines._host.run(argv, LONG)
        assert done.code == 0, done.words

    def _cut_power(self, names: list[str], base: int) -> float:
        """Return the seconds from the cut of n1 until each application answers on one of these nodes."""
        began = time.monotonic()
        self._lab.cut_power("n1")
        self._await_answers(names, base)
        return time.monotonic() - began

    def _gather_on_first_node(self, paths: list[str]) -> None:
        """A few at a time, and without --wait, whose own time-out a busy agent 2.1 misses."""
        lab = self._lab

        def list_elsewhere(some: list[str]) -> list[str]:
            cluster = lab.cluster("n1")
            return [path for path in some if cluster.object(path).placed() != ("n1",)]

        while batch := list_elsewhere(paths)[:MOVED_AT_ONCE]:
            self._run("n1", f"om {','.join(batch)} switch --to n1")
            lab.wait(f"{', '.join(batch)} on n1", lambda: not list_elsewhere(batch))
        self._lab.await_serving()

    def _measure_failover(self) -> None:
        lab, paths = self._lab, [f"stack/svc/web{number}" for number in self._numbers]
        files = (lab.file("n2", f"/etc/opensvc/{name}.conf").read_text() for name in ("cluster", "node"))
        timers = find_earliest_takeover({name: keys for text in files for name, keys in sections_in(text, "").items()}, "n2", False)
        cluster = lab.cluster("n1")
        self._say(f"the applications run on {sorted(node for path in paths for node in cluster.object(path).placed())}")
        orders = [" ".join(dict.fromkeys(("n1", *cluster.object(path).scope))) for path in paths]
        self._gather_on_first_node(paths)
        exec_seconds = float(lab.machines.run("n2", ["python3", "-c", TIME_EXEC], LONG).out) if "own share" in self._keys else 0.0
        with ThreadPoolExecutor(1) as beside:
            costs = beside.submit(self._read_costs, ("n2", "n3"), FAILOVER_SECONDS * len(paths) // 24)
            ours = self._cut_power(["n2"], OUR_PORTS)
        seconds = {owner: sum(cost["seconds"].get(owner, 0.0) for cost in costs.result()) for owner in ("ours", "agent", "engine")}
        self._note("cut", ours)
        self._note("share", seconds["ours"], seconds["agent"] + seconds["engine"])
        # Each application has one trigger, which the agent runs without om exec.
        in_exec = exec_seconds * (sum(cost["calls"] for cost in costs.result()) - len(paths))
        self._note("own share", seconds["ours"] - in_exec, seconds["agent"] + seconds["engine"] + in_exec)
        # A node that is down would bring deleted services back.
        lab.boot("n1")
        lab.wait("its agent", lambda: lab.serves("n1"))
        lab.await_serving("n1")
        self._run("n2", "om 'stack/svc/web*' stop --wait; om 'stack/svc/web*' delete --wait")
        self._note("decided", ours - timers, self._time_plain_services(orders) - timers)

    def _time_plain_services(self, orders: list[str]) -> float:
        lab, began = self._lab, time.monotonic()
        for number, nodes in zip(self._numbers, orders):
            lab.file("n1", "/root/plain.conf").write_text(
                f"{PLAIN.format(nodes=nodes)}run_args = --net bridge -p {PLAIN_PORTS + number}:80\n"
            )
            self._run("n1", f"om plain/svc/web{number} create --config /root/plain.conf")
        paths = [f"plain/svc/web{number}" for number in self._numbers]

        def are_known() -> bool:
            services = lab.cluster("n1").objects
            return all(path in services and len(services[path].instances) == len(lab.names) for path in paths)

        def are_provisioned() -> bool:
            services = lab.cluster("n1").objects
            return all(one.state == "idle" and not one.frozen for path in paths for one in services[path].instances.values())

        lab.wait("the plain services on all nodes", are_known)
        # With --wait, agent 3 fails when one node reports its thaw late.
        self._run("n1", "om 'plain/svc/*' provision")
        self._await_answers(["n1"], PLAIN_PORTS)
        lab.wait("their standbys", are_provisioned)
        self._note("plain import", self._figures["import"][0], time.monotonic() - began)
        lab.await_serving()
        return self._cut_power(["n2", "n3"], PLAIN_PORTS)
