"""Many applications.

A Compose project of 24 busybox web servers (`SERVICES=60` for another number) goes through `osvc-ha import compose --deploy`, on three
nodes that boot, with agent 3 and the timers of `doctor --fix`. Half have a health check, and a third use one Redis. An earlier import has
made that Redis. The baseline of the import is `docker compose up`, on one node. All three nodes share the machine's cores.

Then all applications are moved to one node, which loses power. The agents' decision counts as the earliest that their timers allow. The
baseline is the same containers as plain OpenSVC services, with the same order of nodes, asked at their own ports.

Our CPU is that of our Python processes and of the programs that they run. It includes `om exec`, which agent 3 runs in the same process
before each call of a driver. The idle figures are of the busiest node, over two minutes with a fifth of the applications' scheduled checks.
"""

from __future__ import annotations

import json
import os
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

# It puts tests/lab on the path.
from agent_stage import agents

# isort: split
import boot_image
import node_costs
from boot_lab import BootLab
from pasted import blocks
from stage import Say

from osvc_ha.agents.om import sections_in
from osvc_ha.cluster.timers import find_earliest_takeover
from osvc_ha.lab.report import Case
from osvc_ha.planner.errors import ApplyError

LEAST_RUNS = 1
COUNT = int(os.environ.get("SERVICES", "24"))
IDLE_SECONDS, FAILOVER_SECONDS, CHECKS, LONG = 120, 45, 20, 1800
CASES = {
    "import": Case(f"{COUNT} applications: the import", "s", (), 4.0),
    "idle cpu": Case(f"{COUNT} applications, idle: our share of a core on a node", "%", (), 3.0),
    "idle memory": Case(f"{COUNT} applications, idle: our memory on a node", "MB", (), 120.0),
    "check": Case(f"{COUNT} applications: our CPU for one status check, without om exec", "ms", (), 30.0),
    "crash": Case(f"{COUNT} applications: a container crashes, until it runs again", "s", (), 5.0),
    "decided": Case(f"{COUNT} applications, power cut: from the agents' decision to the last answer", "s", (), 1.5),
    "cut": Case(f"{COUNT} applications, power cut: from the cut to the last answer", "s", ()),
    "share": Case(f"{COUNT} applications, power cut: our CPU, beside that of the agents and the engines", "s", (), 0.5),
}
FIGURES = tuple(CASES.values())
IMAGE = """cd $(mktemp -d); chmod 755 .; cp /bin/busybox .; mkdir bin; ln -s ../busybox bin/sh
tar -c . | docker import --change 'CMD ["/bin/sh", "-c", "trap exit TERM; /busybox httpd -f -h / & wait"]' - example/web:1
docker tag example/web:1 redis:7; sync"""
HEALTH = {"test": ["CMD", "/busybox", "wget", "-qO/dev/null", "http://127.0.0.1/bin/sh"], "interval": "30s"}
PLAIN = "[DEFAULT]\nnodes = {nodes}\norchestrate = ha\n[container#1]\ntype = docker\nimage = example/web:1\nrm = true\nshared = true\n"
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
import os, resource, subprocess
def read_cpu():
    node = open("/proc/" + open("/run/osvc_ha/node/node.pid").read().strip() + "/stat").read().split()
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) + sum(map(int, node[13:17])) / os.sysconf("SC_CLK_TCK")
variables = dict(os.environ, OPENSVC_NAME="stack/svc/first", OPENSVC_RID="app#1application", OSVC_HA_ENGINE="docker")
before = read_cpu()
for _ in range({CHECKS}):
    assert subprocess.run(["osvc-ha", "resource", "application", "status"], env=variables, capture_output=True).returncode == 0
print(1000 * (read_cpu() - before) / {CHECKS})
"""


def measure(runs: int, say: Say) -> list[Case]:
    """One cluster and one run, whatever is asked for: a run takes a quarter of an hour."""
    agent = next((found for found in agents(say) if found.version == "3"), None)
    if agent is None or boot_image.why_not():
        say(f"{boot_image.why_not() or 'agent 3 is missing'}: not measured")
        return []
    lab = BootLab(agent, "13")
    try:
        return list(Stack(lab, say).measure_all())
    except AssertionError as error:
        raise ApplyError(str(error)) from error
    finally:
        lab.close()


def describe_project(count: int) -> str:
    """The Compose file, with that many applications beside the first."""
    web = {"image": "example/web:1", "restart": "unless-stopped"}
    bound = {"environment": {"REDIS_URL": "redis://cache:6379"}}
    services = {"cache": {**web, "image": "redis:7"}, "first": {**web, **bound}}
    for number in range(1, count + 1):
        own = {"ports": [f"{8000 + number}:80"], **({"healthcheck": HEALTH} if number % 2 else {})}
        services[f"web{number}"] = {**web, **own, **({} if number % 3 else bound)}
    return json.dumps({"services": services})


class Stack:
    """The project on one cluster."""

    def __init__(self, lab: BootLab, say: Say) -> None:
        self._lab, self._say = lab, say
        self._numbers = range(1, COUNT + 1)

    def measure_all(self):
        """Yield each case with its run."""
        lab = self._lab
        lab.start()
        lab.paste(blocks("3"), "4. For a Compose project")
        for name in lab.names:
            self._run(name, IMAGE)
            lab.file(name, "/root/node_costs.py").write_text(Path(node_costs.__file__).read_text())
        yield self._note("import", *self._time_import())
        yield from self._measure_at_rest()
        yield from self._measure_failover()

    def _note(self, key: str, value: float, baseline: float | None = None) -> Case:
        self._say(f"{key}: {value:.1f}" + (f", baseline {baseline:.1f}" if baseline else "") + f"; load {os.getloadavg()[0]:.0f}")
        return replace(CASES[key], runs=(value,), **({"baseline": (baseline,)} if baseline else {}))

    def _run(self, name: str, line: str) -> float:
        """Return the seconds that a shell line takes."""
        began = time.monotonic()
        done = self._lab.machines.run(name, ["sh", "-ec", line], LONG)
        assert done.code == 0, f"{name}: {line}: {done.words}"
        return time.monotonic() - began

    def _time_import(self) -> tuple[float, float]:
        self._run("n1", "mkdir /root/stack")
        file = self._lab.file("n1", "/root/stack/compose.yaml")
        file.write_text(describe_project(COUNT))
        baseline = self._run("n1", "cd /root/stack; docker compose up -d")
        self._run("n1", "cd /root/stack; docker compose down")
        file.write_text(describe_project(0))
        self._run("n1", "cd /root/stack; osvc-ha import compose --deploy")
        file.write_text(describe_project(COUNT))
        return self._run(
            "n1", "cd /root/stack; osvc-ha import compose --deploy 2>/root/import.log || ! tail /root/import.log >&2"
        ), baseline

    def _read_costs(self, names: tuple[str, ...], seconds: int) -> list[dict]:
        def read(name: str) -> dict:
            return json.loads(self._lab.machines.run(name, ["python3", "/root/node_costs.py", str(seconds)], LONG).out)

        with ThreadPoolExecutor(len(names)) as pool:
            return list(pool.map(read, names))

    def _measure_at_rest(self):
        lab = self._lab
        self._await_answers(["n2"], 8000)
        lab.await_serving()
        scheduled = "; ".join(f"om stack/svc/web{number} instance status -r" for number in self._numbers[::5])
        with ThreadPoolExecutor(1) as beside:
            costs = beside.submit(self._read_costs, lab.names, IDLE_SECONDS)
            for name in lab.names:
                self._run(name, f"sleep 5; {scheduled}")
        yield self._note("idle cpu", max(100 * cost["seconds"]["ours"] / IDLE_SECONDS for cost in costs.result()))
        yield self._note("idle memory", max(cost["megabytes"]["ours"] for cost in costs.result()))
        (home,) = lab.cluster("n1").object("stack/svc/first").placed()
        yield self._note("check", float(lab.machines.run(home, ["python3", "-c", TIME_CHECKS], LONG).out))
        is_running = "docker inspect -f {{.State.Running}} stack.first 2>&1 | grep -q true"
        yield self._note("crash", self._run(home, f"docker kill stack.first; until {is_running}; do sleep 0.2; done"))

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
        elsewhere = [path for path in paths if self._lab.cluster("n1").object(path).placed() != ("n1",)]
        if elsewhere:
            self._run("n1", f"om {','.join(elsewhere)} switch --to n1 --wait")
        self._lab.await_serving()

    def _measure_failover(self):
        lab, paths = self._lab, [f"stack/svc/web{number}" for number in self._numbers]
        files = (lab.file("n2", f"/etc/opensvc/{name}.conf").read_text() for name in ("cluster", "node"))
        timers = find_earliest_takeover({name: keys for text in files for name, keys in sections_in(text, "").items()}, "n2", False)
        cluster = lab.cluster("n1")
        self._say(f"the applications run on {sorted(node for path in paths for node in cluster.object(path).placed())}")
        orders = [" ".join(dict.fromkeys(("n1", *cluster.object(path).scope))) for path in paths]
        self._gather_on_first_node(paths)
        with ThreadPoolExecutor(1) as beside:
            costs = beside.submit(self._read_costs, ("n2", "n3"), FAILOVER_SECONDS)
            ours = self._cut_power(["n2"], 8000)
        seconds = {owner: sum(cost["seconds"][owner] for cost in costs.result()) for owner in ("ours", "agent", "engine")}
        yield self._note("cut", ours)
        yield self._note("share", seconds["ours"], seconds["agent"] + seconds["engine"])
        self._run("n2", "om 'stack/svc/web*' stop --wait; om 'stack/svc/web*' delete --wait")
        lab.boot("n1")
        lab.await_serving("n2")
        yield self._note("decided", ours - timers, self._time_plain_services(orders) - timers)

    def _time_plain_services(self, orders: list[str]) -> float:
        lab = self._lab
        for number, nodes in zip(self._numbers, orders):
            lab.file("n1", "/root/plain.conf").write_text(f"{PLAIN.format(nodes=nodes)}run_args = --net bridge -p {9000 + number}:80\n")
            self._run("n1", f"om plain/svc/web{number} create --config /root/plain.conf")
        paths = [f"plain/svc/web{number}" for number in self._numbers]

        def are_known() -> bool:
            services = lab.cluster("n1").objects
            return all(path in services and len(services[path].instances) == len(lab.names) for path in paths)

        lab.wait("the plain services on all nodes", are_known)
        self._run("n1", "om 'plain/svc/*' provision --wait")
        self._await_answers(["n1"], 9000)
        lab.await_serving()
        return self._cut_power(["n2", "n3"], 9000)
