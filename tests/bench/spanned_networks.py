"""A project's network across nodes.

Three nodes with Docker, on links with an MTU of 1280. *A move*: a caller on a third node connects every 10 ms. The time runs from the
peer's first answer on its own node. *A call* is a connection and a request to busybox's web server; by name it also starts `wget`.
*A transfer* is one TCP connection. Without a limit, the link between two of these nodes is a copy in memory.
*A published port* is called from another node.
"""

from __future__ import annotations

import json
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from pathlib import Path

from stage import Say

from osvc_ha.lab.report import Case
from tests.support.nodes import containers, namespaces
from tests.support.sites.spanned_nodes import COMPOSE, MAKE_IMAGE, SpannedNodes, describe

LEAST_RUNS = 10
MOVE = Case("network: a peer has moved and started, until its caller reaches it", "s", (), 1.0)
CALL = Case("network: a call on the same node, against Compose", "ms", (), 1.1)
NAMED = Case("network: a call by name on the same node, against Compose", "ms", (), 1.1)
GIGABIT = Case("network: a transfer across nodes at 1 Gbit/s, against the nodes' own", "s/GB", (), round(1 / 0.7, 2))
UNLIMITED = Case("network: a transfer across nodes without a limit, against the nodes' own", "s/GB", ())
VISIT = Case("network: a call to a published port on its container's node, against Compose", "ms", (), round(1 / 0.9, 2))
UPLOAD = Case("network: a transfer to a published port on its container's node, against Compose", "s/GB", (), round(1 / 0.9, 2))
FIGURES = (MOVE, CALL, NAMED, VISIT, UPLOAD, GIGABIT, UNLIMITED)
PROJECT = describe({"caller": {}, "peer": {}})
# Prints the time of the first connection.
AWAIT = """
import socket, sys, time
while True:
    try:
        socket.create_connection((sys.argv[1], 80), 0.01).close()
        break
    except OSError:
        time.sleep(0.005)
print(time.monotonic())
"""
CALLS = """
import socket, sys, time
began = time.perf_counter()
for _ in range(500):
    with socket.create_connection((sys.argv[1], int((*sys.argv, 80)[2]))) as one:
        one.sendall(b"GET / HTTP/1.0\\r\\n\\r\\n")
        while one.recv(4096):
            pass
print((time.perf_counter() - began) * 2)
"""
SINK = """
import socket
server, room = socket.create_server(("", 9)), bytearray(2**20)
while True:
    with server.accept()[0] as one:
        while one.recv_into(room):
            pass
"""
SEND = """
import socket, sys, time
with socket.create_connection((sys.argv[1], int((*sys.argv, 9)[2]))) as one:
    began, block = time.perf_counter(), bytes(10**6)
    for _ in range(100):
        one.sendall(block)
    one.shutdown(socket.SHUT_WR), one.recv(1)
print((time.perf_counter() - began) * 10)
"""


def measure(runs: int, say: Say) -> list[Case]:
    """Each run of ours is followed by one of its baseline."""
    with tempfile.TemporaryDirectory() as folder, closing((lab := SpannedNodes(Path(folder))).machines):
        lab.add("n1", "n2", "n3")
        lab.deploy("ours", PROJECT)
        lab.start_all("ours", {"caller": "n1", "peer": "n1"})
        say("calls")
        calls = _measure_calls(lab, runs)
        say("published ports")
        calls += _measure_ports(lab, runs)
        say("moves")
        moves = replace(MOVE, runs=tuple(_time_move(lab, ("n2", "n3")[run % 2]) for run in range(runs)))
        say("transfers")
        return [moves, *calls, *_measure_transfers(lab, runs)]


def _run_script(lab: SpannedNodes, node: str, container: str, script: str, *end: object) -> float:
    return float(lab.sh(node, lab.beside(container, sys.executable, "-Sc", script, *end)))


def _pair(case: Case, pairs: list[list[float]]) -> Case:
    ours, theirs = zip(*pairs)
    return replace(case, runs=ours, baseline=theirs)


def _measure_calls(lab: SpannedNodes, runs: int) -> list[Case]:
    lab.start_compose("plain", PROJECT)
    plain = lab.sh("n1", "docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' plain-peer-1")
    ends = {"ours.caller": lab.find_address("ours", "peer"), "plain-caller-1": plain}

    def time_names(caller: str) -> float:
        began = time.perf_counter()
        lab.sh("n1", f"docker exec {caller} sh -ec 'for _ in $(busybox seq 400); do wget -qO/dev/null http://peer/; done'")
        return (time.perf_counter() - began) * 1000 / 400

    direct = [[_run_script(lab, "n1", caller, CALLS, address) for caller, address in ends.items()] for _ in range(runs)]
    named = [list(map(time_names, ends)) for _ in range(runs)]
    lab.sh("n1", f"cd /root/plain; {COMPOSE} down")
    return [_pair(CALL, direct), _pair(NAMED, named)]


def _measure_ports(lab: SpannedNodes, runs: int) -> list[Case]:
    """The baseline has a node of its own, without any rule of ours."""
    ports = describe({"site": {"ports": ["8080:80", "8009:9"]}})
    lab.deploy("door", ports)
    lab.start("door", "site", "n1")
    lab.machines.boot("n4", namespaces.Contents())
    containers.run_docker(lab.machines, "n4")
    lab.put("n4", "/root/plain/compose.yaml", json.dumps(ports))
    lab.sh("n4", f"ip link set eth0 mtu 1280; {MAKE_IMAGE}; cd /root/plain; {COMPOSE} up -d")
    addresses = [lab.machines.addresses[node] for node in ("n1", "n4")]
    for node, container, address in zip(("n1", "n4"), ("door.site", "plain-site-1"), addresses):
        lab.sh(node, f"setsid {lab.beside(container, sys.executable, '-Sc', SINK)} >/dev/null 2>&1 &")
        lab.sh("n2", f"until busybox nc {address} 8009 </dev/null; do sleep 0.1; done")
    return [
        _pair(case, [[_run_script(lab, "n2", "", script, address, port) for address in addresses] for _ in range(runs)])
        for case, script, port in ((VISIT, CALLS, 8080), (UPLOAD, SEND, 8009))
    ]


def _time_move(lab: SpannedNodes, node: str) -> float:
    address = lab.find_address("ours", "peer")
    lab.sh(lab.places["ours", "peer"], "docker rm -f ours.peer")
    with ThreadPoolExecutor() as pool:
        far, near = (pool.submit(_run_script, lab, *end, AWAIT, address) for end in (("n1", "ours.caller"), (node, "")))
        lab.start("ours", "peer", node)
        return max(0.0, far.result() - near.result())


def _measure_transfers(lab: SpannedNodes, runs: int) -> list[Case]:
    node, found = lab.places["ours", "peer"], []
    for container in ("ours.peer", ""):
        lab.sh(node, f"setsid {lab.beside(container, sys.executable, '-Sc', SINK)} >/dev/null 2>&1 &")
    ends = {"ours.caller": lab.find_address("ours", "peer"), "": lab.machines.addresses[node]}
    for address in ends.values():
        lab.sh("n1", f"until busybox nc {address} 9 </dev/null; do sleep 0.1; done")
    for case, limit in ((GIGABIT, "add dev eth0 root tbf rate 1gbit burst 1m latency 20ms"), (UNLIMITED, "del dev eth0 root")):
        lab.sh("n1", f"tc qdisc {limit}")
        found.append(
            _pair(case, [[_run_script(lab, "n1", caller, SEND, address) for caller, address in ends.items()] for _ in range(runs)])
        )
    return found
