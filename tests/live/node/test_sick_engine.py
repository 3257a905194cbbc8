"""Docker's firewall rules and its containers' logs, with a real engine in a network of its own."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from osvc_ha.machine import logs
from osvc_ha.machine.engine.client import Engine
from tests.support.nodes.private_engine import running_engine, why_no_engine

pytestmark = pytest.mark.skipif(bool(why_no_engine()), reason=why_no_engine())
IMAGE = "localhost:1/shop:1"
# Its arguments: the engine's folder, and the addresses of the running containers.
KEEP_RULES = """
import sys
from pathlib import Path
from osvc_ha.agents.sources import engine_rules
from osvc_ha.host import Host
from osvc_ha.node.sickness.rules import keep_rules
home = Path(sys.argv[1])
engine_rules.PID_FILE = home / "pid"
engine_rules.SETTINGS = home / "daemon.json"
print(keep_rules(home / "copy", lambda: sys.argv[2:], Host()))
"""
WITH_RULES = """#!/bin/bash
set -- "${@/--iptables=false/--iptables=true}"
exec dockerd "${@/--ip-masq=false/--ip-masq=true}"
"""


@pytest.fixture(scope="module")
def engine(tmp_path_factory):
    dockerd = tmp_path_factory.mktemp("engine") / "start"
    dockerd.write_text(WITH_RULES)
    dockerd.chmod(0o755)
    with running_engine(("unshare", "--net"), str(dockerd)) as running:
        running.make_bare_image(IMAGE, shutil.which("busybox"))
        running.must("network", "create", "--subnet=10.99.0.0/24", "shop")
        yield running


def run_inside(engine, *argv):
    """Run a program in the engine's network."""
    pid = Path(engine.program).with_name("pid").read_text()
    return subprocess.run(["nsenter", f"--net=/proc/{pid}/ns/net", *argv], check=True, capture_output=True, text=True).stdout


def keep_rules(engine, *addresses):
    return run_inside(engine, sys.executable, "-c", KEEP_RULES, Path(engine.program).parent, *addresses).strip() == "True"


def list_rules(engine):
    return [line for table in ("nat", "filter") for line in run_inside(engine, "iptables", "-t", table, "-S").splitlines()]


def publish_port(engine, number):
    options = f"--name=web{number}", "--network=shop", f"--ip=10.99.0.{number}", f"--publish=808{number}:80"
    engine.must("run", "--detach", *options, IMAGE, "busybox", "sleep", "600")


@pytest.mark.skipif(not (shutil.which("iptables") and shutil.which("nft")), reason="iptables or nft is not installed")
def test_flushed_rules_come_back_and_no_container_restarts(engine):
    """With the limits of DOCKER-USER, but without other people's rules, and without those of a container that has ended."""
    publish_port(engine, 2)
    run_inside(engine, "iptables", "-I", "DOCKER-USER", "-s", "192.0.2.1", "-j", "DROP")
    before = list_rules(engine)
    publish_port(engine, 3)
    run_inside(engine, "iptables", "-A", "FORWARD", "-s", "192.0.2.2", "-j", "ACCEPT")
    assert keep_rules(engine)
    engine.must("rm", "--force", "web3")
    run_inside(engine, "nft", "flush", "ruleset")
    assert "No chain" in engine.attempt("run", "--rm", "--network=shop", "--publish=8085:80", IMAGE, "busybox", "true").stderr
    assert keep_rules(engine, "10.99.0.2")
    assert [rule for rule in list_rules(engine) if "-s 10.99.0.3/32" not in rule] == before
    run_inside(engine, "iptables", "-F")
    assert keep_rules(engine, "10.99.0.2")
    assert [rule for rule in list_rules(engine) if "-s 10.99.0.3/32" not in rule] == before
    publish_port(engine, 4)

    # The copy of an earlier daemon has other networks.
    copy = Path(engine.program).with_name("copy")
    copy.write_text(copy.read_text().replace("# dockerd ", "# dockerd 1"))
    run_inside(engine, "nft", "flush", "ruleset")
    assert not keep_rules(engine, "10.99.0.2")


def test_a_long_log_gives_its_room_back_and_can_still_be_followed(engine):
    """A size that the user has chosen is noticed."""
    client = Engine(engine.program, Host())
    script = "busybox seq 60000; busybox sleep 600 & trap 'echo later' USR1; wait; wait"
    client.run_detached("loud", ["--network=none", IMAGE, "busybox", "sh", "-c", script])
    client.run_detached("chosen", ["--network=none", "--log-opt=max-size=1m", IMAGE, "busybox", "true"])
    assert [client.read_container(name).has_log_limit for name in ("loud", "chosen")] == [False, True]
    wait_until("the last line", lambda: client.read_log("loud", 1) == "60000\n", 60)
    pid = Path(engine.program).with_name("pid").read_text()
    log = Path(f"/proc/{pid}/root{client.read_container('loud').log_file}")
    assert log.stat().st_blocks * 512 > 4_000_000
    logs.free_old_lines(log, 1_000_000, Host())
    assert log.stat().st_blocks * 512 < 600_000
    with subprocess.Popen(client.spell_log_stream("loud", "0"), stdout=subprocess.PIPE, text=True) as follower:
        try:
            assert any(line.endswith(" 60000\n") for line in follower.stdout)
            engine.must("kill", "--signal=USR1", "loud")
            assert follower.stdout.readline().endswith(" later\n")
        finally:
            follower.kill()
