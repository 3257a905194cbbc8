"""A project of many ties is imported with the options that the importer proposes, and loses each node in turn.

Each test begins where the last has ended. The links have an MTU of 1280.
"""

import json
import re
import shutil
import sys
import time
from pathlib import Path

import pytest

from tests.support.calls.pasted import NODES, blocks, lines
from tests.support.clusters.boot_lab import BootLab
from tests.support.nodes import boot_image
from tests.support.sites.spanned_nodes import ASK, ECHO, MAKE_IMAGE

pytestmark = pytest.mark.timeout(1500)
HOME = "/root/town"
_, DEPLOY, TRIAL, MOVE = lines("compose", "Step by step")[:4]
ALL = {"front", "seed", "auth", "api", "game", "exporter", "dashboard", "editor", "preview"}
BACK = {"seed", "auth", "api"}


def begin(lab):
    lab.start()
    lab.paste(blocks(lab.agent.version), "4. For a Compose project")
    for node in NODES:
        narrow_link(lab, node)
    shutil.copytree(Path(__file__).parents[2] / "support/sites/town", lab.file("n1", HOME))
    lab.shell("n1", f"{MAKE_IMAGE}; cd {HOME}; docker compose up --detach")
    lab.wait("the project under Compose", lambda: read_peers(lab, "n1", 8080) == ALL)
    assert read_peers(lab, "n1", 8081) == ALL - BACK


@pytest.fixture
def lab(agent, bench):
    if why := boot_image.why_not():
        pytest.skip(why)
    return bench.take(f"spanning {agent.version}", lambda: BootLab(agent, "13"), begin)


def narrow_link(lab, node):
    lab.shell(node, "ip link set eth0 mtu 1280")


def attempt(lab, line):
    done = lab.machines.run("n1", ["sh", "-c", f"cd {HOME}; {line} 2>&1"], 900)
    print(f"\n{time.strftime('%X')}: {line}: exit code {done.code}\n{done.out}", flush=True)
    return done


def fetch(lab, node, port, page=""):
    """As a client outside."""
    argv = lab.machines.outside(["curl", "-fsm", "4", "--noproxy", "*", f"http://{lab.machines.addresses[node]}:{port}/{page}"])
    lab.seen = lab.machines._host.run(argv).out
    return lab.seen


def read_peers(lab, node, port):
    return set(fetch(lab, node, port, "cgi-bin/peers").split())


def find_node(lab, name, witness="n1"):
    (node,) = lab.cluster(witness).object(f"town/svc/{name}").placed()
    return node


def test_the_import_parts_the_project_and_its_containers_keep_their_peers(lab):
    """Services that wait for each other in a circle start, and each start has waited for what it depends on."""
    accepted = re.findall(r"needs `(--accept \S+)`", attempt(lab, "osvc-ha import compose").out)
    proposed = " ".join(("osvc-ha import compose", *accepted))
    said = [attempt(lab, line) for line in (proposed, DEPLOY, TRIAL, MOVE)]
    assert [done.code for done in said] == [0] * 4 and "containers: 8 moving, 0 replicated, 1 on every node, 1 staying" in said[0].out
    assert "preview): moves, but does not work without editor on n1" in said[0].out
    assert "the proxy in front of it has to run on every node" in said[-1].out
    for node in NODES:
        lab.wait(f"the peers through {node}", lambda node=node: read_peers(lab, node, 8080) == ALL)
        assert read_peers(lab, node, 8081) == ALL - BACK and fetch(lab, node, 8080, "page") == "from the project\n"
        assert lab.shell(node, "curl -fs http://127.0.0.1:9090/") == "api\n" and not fetch(lab, node, 9090)
        assert "town.exporter" in lab.shell(node, "docker ps")
    assert {*fetch(lab, "n1", 8080, "first").split()} >= BACK
    starts = lab.shell(find_node(lab, "api"), "docker inspect -f {{.State.StartedAt}} town.seed town.auth town.api town.front").split()
    assert starts == sorted(starts) and not [node for node in NODES if "without it" in lab.shell(node, "journalctl -t om")]
    assert len({find_node(lab, name) for name in ("front", "api", "auth")}) == 1
    assert len({find_node(lab, name) for name in ("front", "game", "dashboard", "migrate")}) > 1
    lab.await_serving()
    checks = {check["name"]: check for check in json.loads(lab.osvc_ha("n1", "doctor", "--format=json").out)["checks"]}
    assert checks["network"]["verdict"] == "ok" and not [check for check in checks.values() if "town/" in check["found"] and check["fix"]]


def test_every_node_serves_the_udp_port_while_each_process_of_osvc_ha_is_stopped(lab):
    """The names and the tunnels work then too."""
    home, python = find_node(lab, "game"), "/usr/bin/python3"
    lab.file(home, "/root/echo.py").write_text(ECHO)
    lab.shell(home, f"systemd-run nsenter -n -t $(docker inspect -f {{{{.State.Pid}}}} town.game) {python} /root/echo.py")
    pids = {node: lab.shell(node, "pgrep -f '[o]svc.ha.* node'").split() for node in NODES}
    for node in NODES:
        lab.shell(node, f"kill -STOP {' '.join(pids[node])}")
    try:
        for node in NODES:
            argv = lab.machines.outside([sys.executable, "-Sc", ASK, lab.machines.addresses[node], "7007", "1000"])
            lab.wait(f"the echo through {node}", lambda argv=argv: lab.machines._host.run(argv).out == "True\n")
        assert read_peers(lab, "n1", 8080) == ALL
    finally:
        for node in NODES:
            lab.shell(node, f"kill -CONT {' '.join(pids[node])}")


@pytest.mark.parametrize("lost", NODES)
def test_what_the_audit_has_predicted_happens(lab, lost):
    """Only the editor and what needs it stop, and only with their node."""
    witness = lab.others(lost)[-1]
    predicted = {path: row[lost] for path, row in json.loads(lab.osvc_ha(witness, "audit", "--format=json").out)["services"].items()}
    stopping = {path.rpartition("/")[2] for path, effect in predicted.items() if effect["outcome"] in ("stops", "loses data")}
    assert stopping == ({"editor", "preview"} if lost == "n1" else set())
    # The preview itself moves, and does not wait for the editor.
    expected, began = ALL - (stopping & {"editor"}), time.time()
    lab.cut_power(lost)
    lab.missed(lost)
    lab.wait("the peers", lambda: read_peers(lab, witness, 8080) == expected)
    longest = max(effect["seconds"] for effect in predicted.values())
    print(f"\nwithout {lost} all peers answer after {time.time() - began:.1f} s; the audit has predicted {longest} s", flush=True)
    lab.wait("the others", lambda: read_peers(lab, witness, 8081) == expected - BACK)
    lab.boot(lost)
    narrow_link(lab, lost)
    lab.wait(f"{lost} serves", lambda: read_peers(lab, lost, 8080) == ALL)
    lab.await_serving(witness)


def test_a_new_container_restarts_no_other_one_and_a_removal_leaves_no_network(lab):
    """A container that runs learns the new name."""
    home = find_node(lab, "front")
    started = "docker inspect -f {{.State.StartedAt}} town.front"
    before, file = lab.shell(home, started), lab.file("n1", f"{HOME}/compose.yaml")
    file.write_text(file.read_text().replace("services:\n", "services:\n  later: {<<: *usual, environment: {WHO: later}}\n"))
    assert attempt(lab, DEPLOY).code == 0
    lab.wait("the new name", lambda: lab.shell(home, "docker exec town.front wget -qO- http://later/ 2>&1; true") == "later\n")
    assert lab.shell(home, started) == before
    lab.shell("n1", "osvc-ha remove town --yes")
    left = "ls /sys/class/net /run/osvc_ha/networks; nft list tables; pgrep -r S dnsmasq; docker network ls"
    lab.wait(
        "the end of the network", lambda: not [node for node in NODES if re.search(r"osvcn|town\.net|^\d+$", lab.shell(node, left), re.M)]
    )
