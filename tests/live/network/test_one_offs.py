"""`osvc-ha run` on nodes with real Docker. A snapshot stands in for the agent."""

import shlex
import sys

import pytest

from osvc_ha.lab.processes import wait_until
from tests.support.sites.spanned_nodes import OSVC_HA, SNAPSHOT, describe

pytestmark = pytest.mark.timeout(400)
WITHOUT_AGENT = """
import sys
from pathlib import Path
from osvc_ha.cli import run, tree
from osvc_ha.plugins.terminal.options import Source

class Orders(run.Orders):
    def __init__(self, seconds, say, host):
        self.seconds, self.host, self.read = seconds, host, Source(Path("/root/cluster.json"), "", host).read
        self.local = self.read().local

run.Orders = Orders
tree.run(["run", *sys.argv[1:]])
"""
RUN = f"{sys.executable} /root/run.py"
LIST = "docker ps --all --quiet --filter name=-run-"
WAIT = shlex.quote("trap exit TERM; echo begun; busybox sleep 600 & wait")


@pytest.fixture(scope="module", autouse=True)
def shop(lab):
    services = {"web": {"networks": ["front", "back"]}, "edge": {"networks": ["front"]}, "db": {"networks": ["back"]}}
    lab.deploy("shop", describe(services, {"front": {}, "back": {}}))
    lab.start_all("shop", {"web": "n2", "edge": "n1", "db": "n3"})
    lab.put("n1", "/root/run.py", WITHOUT_AGENT)


def begin(lab, name):
    """Returns the pid of a command that goes on. Its last line is its exit code."""
    lab.put("n1", f"/root/{name}.sh", f"{RUN} shop edge sh -c {WAIT} & echo $! >/root/{name}.pid; wait $!; echo code $?")
    lab.sh("n1", f"setsid sh /root/{name}.sh >/root/{name}.log 2>&1 </dev/null &")
    await_line(lab, name, "begun")
    return lab.sh("n1", f"cat /root/{name}.pid")


def await_line(lab, name, line):
    wait_until(line, lambda: line in lab.attempt("n1", f"cat /root/{name}.log"), 60, 0.2)


def test_it_has_stdin_the_variables_and_an_exit_code(lab):
    """A variable without a value is the caller's, and no container is left."""
    script = shlex.quote("read line; echo $line $WHO $MORE $(busybox id -u); exit 7")
    assert lab.sh("n1", f"echo fed | MORE=given {RUN} -e MORE -u 77 shop edge sh -c {script}; echo $?; {LIST}") == "fed edge given 77\n7"


@pytest.mark.parametrize(("container", "peers"), [("edge", "edge web"), ("db", "db web"), ("web", "db edge web")])
def test_it_reaches_the_peers_of_its_container_and_no_others(lab, container, peers):
    """Only edge runs on this node."""
    addresses = " ".join(lab.find_address("shop", name) for name in ("db", "edge", "web"))
    script = f"for at in {addresses}; do busybox timeout 2 wget -qO- http://$at/ 2>/dev/null; done"
    script += "; nslookup -type=a web. >/dev/null && wget -qO- web"
    assert lab.sh("n1", f"{RUN} shop {container} sh -c {shlex.quote(script)}").split() == [*peers.split(), "web"]


def test_it_ends_with_its_client_and_leaves_the_others(lab):
    """SIGKILL too, which only the guard notices."""
    killed, ended = begin(lab, "killed"), begin(lab, "ended")
    lab.sh("n1", f"kill -KILL {killed}")
    wait_until("the removal", lambda: len(lab.sh("n1", LIST).split()) == 1, 60, 0.2)
    lab.sh("n1", f"kill -TERM {ended}")
    await_line(lab, "ended", "code 143")
    assert lab.sh("n1", LIST) == ""


def test_it_ends_when_nobody_reads_it(lab):
    """That is all that the end of ssh tells a command without a terminal."""
    assert lab.sh("n1", f"{RUN} shop edge sh -c {WAIT} | head -n 1; {LIST}") == "begun"


def test_it_is_gone_when_the_service_has_stopped(lab):
    """The folder leaves right after that stop, so it waits for the removal."""
    lab.sh("n1", "touch /run/osvc_ha/applications/shop.edge/started")
    begin(lab, "stopped")
    stop = f"{OSVC_HA} resource application stop --service shop/svc/edge --set engine=docker {SNAPSHOT}"
    assert lab.sh("n1", f"{stop} >&2; {LIST}") == ""
    await_line(lab, "stopped", "shop/svc/edge has stopped on n1")
