"""Makes the faults of schedule.py. Each function returns the moment at which its fault has ended, and undoes it after Ctrl-C too."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager

from osvc_ha.host import Host
from tests.soak.client import ask_project
from tests.soak.runs import Wake
from tests.soak.stage import Stage
from tests.support.clusters.held_lab import NODES, OUTSIDE, LabError

DAEMON = "$(cat /var/lib/opensvc/osvcd.pid)"
# On the disk itself: a node's root is an overlay.
FILLER = "/var/lib/docker/filler"
# The states of a bridge's port.
DISABLED = 0
FORWARDING = 3


def find_next_node(node: str) -> str:
    return NODES[(NODES.index(node) + 1) % len(NODES)]


@contextmanager
def changed_ports(stage: Stage, nodes: tuple[str, ...], change: str, undo: str) -> Iterator[None]:
    """Change the nodes' ports of the switch meanwhile."""
    try:
        stage.lab.shell(OUTSIDE, " && ".join(f"bridge link set dev port-{node} {change}" for node in nodes))
        yield
    finally:
        # A node that has ended meanwhile has lost its port.
        stage.lab.run(OUTSIDE, "; ".join(f"bridge link set dev port-{node} {undo}" for node in nodes))


def part_nodes(stage: Stage, nodes: tuple[str, ...], seconds: int) -> float:
    """These nodes lose each other without any sign. The client still reaches them."""
    with changed_ports(stage, nodes, "isolated on", "isolated off"):
        time.sleep(seconds)
    return time.monotonic()


def part_all(stage: Stage, node: None, seconds: int) -> float:
    return part_nodes(stage, NODES, seconds)


def break_link(stage: Stage, node: str, seconds: int) -> float:
    return part_nodes(stage, (node, find_next_node(node)), seconds)


def pause_node(stage: Stage, node: str, seconds: int) -> float:
    """The port is disabled too, because the shared kernel would answer for the node."""
    freeze = stage.nodes.locate_cgroup(node) / "cgroup.freeze"
    try:
        with changed_ports(stage, (node,), f"state {DISABLED}", f"state {FORWARDING}"):
            freeze.write_text("1")
            time.sleep(seconds)
    finally:
        stage.wakes.append(Wake(node, time.monotonic()))
        freeze.write_text("0")
    return time.monotonic()


def stall_node(stage: Stage, node: str, seconds: int) -> float:
    """The two other nodes have to serve again before the third one returns."""
    with stage.nodes.switched_off(find_next_node(node), "cut_power"):
        time.sleep(seconds)
        stage.await_served()
        ended = pause_node(stage, node, seconds)
        stage.await_served()
    return ended


def pull_cable(stage: Stage, node: str, seconds: int) -> float:
    try:
        stage.lab.shell(OUTSIDE, f"ip link set port-{node} down")
        time.sleep(seconds)
    finally:
        stage.lab.run(OUTSIDE, f"ip link set port-{node} up")
    return time.monotonic()


def stop_daemon(stage: Stage, node: str, seconds: int) -> float:
    daemon = stage.lab.shell(node, f"echo {DAEMON}").strip()
    try:
        stage.lab.shell(node, f"kill -STOP {daemon}")
        time.sleep(seconds)
    finally:
        # systemd may have replaced it.
        stage.lab.run(node, f"kill -CONT {daemon}")
    return time.monotonic()


def crash_application(stage: Stage, node: None, seconds: int) -> float:
    ask_project(stage.client.node, f"/crash/{seconds}")
    time.sleep(seconds)
    return time.monotonic()


def fill_disk(stage: Stage, node: str, seconds: int) -> float:
    """As a runaway log does, this also takes the room that becomes free meanwhile."""
    end = time.monotonic() + seconds
    try:
        stage.lab.shell(node, f"touch {FILLER}")
        while time.monotonic() < end:
            # That is more than the disk has. So it fails, and ext4 keeps what it has got.
            stage.lab.run(node, f"fallocate --length 1T {FILLER}")
            time.sleep(1)
    finally:
        # The node may be rebooting.
        if not Host().wait(lambda: stage.lab.run(node, f"rm -f {FILLER}").returncode == 0, 120, 1):
            raise LabError(f"{node}: {FILLER} cannot be removed")
    return time.monotonic()


def reboot_node(stage: Stage, node: str, seconds: None) -> float:
    with stage.nodes.switched_off(node, "shut_down"):
        return time.monotonic()


def cut_power(stage: Stage, node: str, seconds: int) -> float:
    with stage.nodes.switched_off(node, "cut_power"):
        time.sleep(seconds)
        return time.monotonic()


def make_command(line: str):
    """Return the fault that is one command on its node."""

    def run_line(stage: Stage, node: str, seconds: None) -> float:
        stage.lab.shell(node, line, 300)
        return time.monotonic()

    return run_line


MAKERS = {
    "apart": part_all,
    "stall": stall_node,
    "pause": pause_node,
    "cable": pull_cable,
    "link": break_link,
    "daemon-kill": make_command(f"kill -KILL {DAEMON}"),
    "daemon-stop": stop_daemon,
    # The units of agent 3 and of agent 2.1. A pattern may match nothing.
    "daemon-restart": make_command("systemctl restart 'opensvc-server*' 'opensvc-agent*'"),
    "process-kill": make_command("kill -KILL $(cat /run/osvc_ha/node/node.pid)"),
    "crash": crash_application,
    "disk": fill_disk,
    # Debian's /etc/nftables.conf begins with `flush ruleset`.
    "firewall": make_command("systemctl restart nftables"),
    "reboot": reboot_node,
    "power": cut_power,
}
