"""`osvc-ha install` on the nodes of a running cluster, and what the agent makes of it. Each test begins where the last has ended."""

from __future__ import annotations

import json
from typing import Any

import pytest

from osvc_ha import __version__
from osvc_ha.agents.om import sections_in
from osvc_ha.machine.parallel import of_each
from tests.support.clusters.agent_lab import OSVC_HA, Lab

pytestmark = pytest.mark.timeout(300)
# On a machine that others use too.
BUSY = 90.0
STABLE = "/usr/share/osvc-ha"
PANIC_FILE = "/etc/sysctl.d/60-osvc-ha-kernel.panic.conf"
SITE = "/usr/share/opensvc/site_opensvc/drivers/resource/app"
# Stands for a follower: says when a hook pokes it.
LISTEN = """
import socket, sys
with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as ear:
    ear.bind("/run/osvc_ha/test/watch.sock")
    print("listening", flush=True)
    ear.settimeout(60)
    print(ear.recv(100))
"""


def install(lab: Lab, name: str, *words: str, code: int = 0) -> dict[str, Any]:
    """Run it there; what it says."""
    done = lab.osvc_ha(name, "install", "--format", "json", *words, seconds=BUSY)
    assert done.code == code, f"{name}: install {words}: {done.out} {done.err}"
    told: dict[str, Any] = json.loads(done.out)
    return told


def labels(lab: Lab, seen_from: str) -> dict[str, str]:
    """Which version each node is labelled with."""
    return {name: node.labels.get("osvc_ha", "") for name, node in lab.cluster(seen_from).nodes.items()}


def there(lab: Lab, name: str, path: str) -> bool:
    """Is there such a path on the node, a dangling link too?"""
    return lab.machines.run(name, ["sh", "-c", f'[ -e "{path}" ] || [ -L "{path}" ]']).code == 0


def read_split_action(lab: Lab, name: str) -> str:
    """That of the node's own config."""
    return sections_in(lab.file(name, "/etc/opensvc/node.conf").read_text(), name)["node"]["split_action"]


def has_hook(lab: Lab, name: str) -> bool:
    """Does the cluster's config on this node name our hook? The agents copy it to the others a moment later."""
    return "placement" in lab.machines.run(name, ["cat", "/etc/opensvc/cluster.conf"]).out


def test_links_come_before_the_agent(lab: Lab) -> None:
    """Without `om` on the path this is a node without an agent: links, and a word on what is missing."""
    done = lab.machines.run("n3", [OSVC_HA, "install", "--format", "json"], env={"PATH": "/bin-without-om:/opt/none"})
    told = json.loads(done.out)
    assert done.code == 0, told
    assert (told["agent"], {step["do"] for step in told["steps"]}) == ("", {"link"})
    assert "no OpenSVC agent" in told["notes"][0]


def test_an_install_is_done_once_for_all(lab: Lab) -> None:
    """Each node gets its links and its label, the cluster one hook section; a second run finds nothing to do."""
    assert len(install(lab, "n1", "--dry-run", code=6)["steps"]) > 5
    told = [install(lab, "n1"), *of_each(lambda name: install(lab, name), ("n2", "n3")).values()]
    did = [[step["do"] for step in one["steps"]] for one in told]
    lab.wait("all labelled", lambda: set(labels(lab, "n1").values()) == {__version__})
    assert sum(steps.count("label") for steps in did) == 3
    # Before the agent has copied the cluster's config another node may write the same once more.
    assert did[0].count("hook") == 1
    for name in lab.names:
        assert install(lab, name)["steps"] == []
        assert install(lab, name, "--dry-run")["steps"] == []
        assert lab.machines.run(name, [f"{STABLE}/bin/osvc-ha", "--version"]).code == 0
        assert lab.cluster(name).quorum_enabled
        assert read_split_action(lab, name) == ("disabled" if lab.agent.version == "3" else "reboot")
        assert lab.file(name, "/proc/sys/kernel/panic").read_text() == "5\n" and there(lab, name, PANIC_FILE)
    drivers = told[0]["drivers"]
    if lab.agent.version == "3":
        assert drivers == {} and not there(lab, "n1", SITE)
    else:
        assert "resource/app/haredis.py" in drivers and set(drivers.values()) == {""}, drivers


def test_the_hook_section_wakes_a_follower(lab: Lab) -> None:
    """The agent runs the hook when a node is lost, with the environment that it gives a hook."""
    lab.machines.run("n1", ["mkdir", "-p", "/run/osvc_ha/test"])
    lab.machines.run("n1", ["sh", "-c", f"python3 -c '{LISTEN}' >/run/osvc_ha/heard 2>&1 &"])
    lab.wait("it listens", lambda: "listening" in lab.machines.run("n1", ["cat", "/run/osvc_ha/heard"]).out)
    lab.machines.cut("n3")
    try:
        lab.wait("a poke", lambda: "look" in lab.machines.run("n1", ["cat", "/run/osvc_ha/heard"]).out)
    finally:
        lab.machines.heal("n3")
        lab.machines.run("n1", ["rm", "-rf", "/run/osvc_ha/test"])
        lab.settle()


@pytest.mark.only_on("2.1")
def test_a_file_in_a_drivers_place_is_named_and_the_others_see_it(lab: Lab) -> None:
    """The agent's own Python imports the drivers."""
    lab.machines.run("n1", ["sh", "-c", f"rm {SITE}/haredis.py; echo 'raise RuntimeError(42)' >{SITE}/haredis.py"])
    told = install(lab, "n1", code=6)
    assert told["foreign"][0].startswith(f"{SITE}/haredis.py: a file")
    assert "RuntimeError: 42" in told["drivers"]["resource/app/haredis.py"]
    lab.wait("the others see that it is broken", lambda: labels(lab, "n2")["n1"] == "broken")
    install(lab, "n1", "--uninstall")
    assert there(lab, "n1", f"{SITE}/haredis.py")
    lab.machines.run("n1", ["rm", "-r", "/usr/share/opensvc/site_opensvc"])
    install(lab, "n1")


def test_uninstall_leaves_nothing(lab: Lab) -> None:
    """No path, no label, no hook that runs; before the last node is done the section stays for the others."""
    lab.wait("all labelled", lambda: set(labels(lab, "n1").values()) == {__version__})
    told = install(lab, "n1", "--uninstall")
    assert any("n2" in note and "n3" in note for note in told["notes"]), told
    install(lab, "n2", "--uninstall")
    lab.wait("n3 sees that it is the last", lambda: labels(lab, "n3") == {"n1": "", "n2": "", "n3": __version__})
    assert has_hook(lab, "n3")
    install(lab, "n3", "--uninstall")
    for name in lab.names:
        for path in (STABLE, PANIC_FILE, "/usr/share/opensvc/osvc_ha", "/usr/share/opensvc/site_opensvc"):
            assert not there(lab, name, path), f"{name}: {path}"
        lab.wait(f"no hook section on {name}", lambda name=name: not has_hook(lab, name))
        assert install(lab, name, "--uninstall", "--dry-run")["steps"] == []
        assert read_split_action(lab, name) == "reboot"
    lab.order("n1", "quorum", value="false")
