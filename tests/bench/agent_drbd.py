"""A real agent moves a DRBD volume, and its node loses power.

The template volume-drbd.conf (on agent 3, the example for DRBD 8.4) with real DRBD 8.4.11 on three User-Mode-Linux nodes. The agent and
DRBD notice a lost node with their default timers. The agent's are a heartbeat timeout of 15 s, an interval of 5 s and a ready period of
5 s. Programs start much more slowly on these nodes than on a real server, and the figures include that time.

A program writes rising numbers with fsync. A second writer waits on the other node until the volume is mounted there. The clock runs from
`om switch`, or from the kill -9 of the node's kernel, until the second writer's first fsync has returned. Before a planned move the first
writer is ended, so that the volume can be unmounted.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterable
from dataclasses import replace
from pathlib import Path

from agent_stage import AGENTS, Agent, AgentLab, Service, agents
from drbd_promotion import TREE
from stage import Say

from osvc_ha.lab.report import Case
from osvc_ha.lab.uml.lab import missing
from osvc_ha.planner.errors import ApplyError

LEAST_RUNS = 5
HEADLINE_AGENT = "2.1"
SECONDS = 180.0
# Each writer has its own range of numbers.
NUMBERS = 1_000_000
WRITER = f"PYTHONPATH={TREE} setsid {sys.executable} {Path(__file__).with_name('drbd_writer.py')}"
MOVED = {version: Case(f"agent {version}, DRBD: planned move, from the command to the next write", "s", ()) for version in AGENTS}
CUT = {version: Case(f"agent {version}, DRBD: from the power cut to the next write", "s", ()) for version in AGENTS}
LOST = {version: Case(f"agent {version}, DRBD: acknowledged writes lost", "writes", (), 0, 0) for version in AGENTS}
FIGURES = tuple(cases[version] for version in AGENTS for cases in (MOVED, CUT, LOST))


def measure(runs: int, say: Say, versions: Iterable[str] = AGENTS) -> list[Case]:
    """One cluster for each agent."""
    if missing():
        say(f"needs {' '.join(missing())}: not measured")
        return []
    try:
        return [case for agent in agents(say, versions) for case in _of(agent, runs, say)]
    except AssertionError as error:
        raise ApplyError(str(error)) from error


def headline(runs: int, say: Say) -> list[Case]:
    """Only the agent that the README names."""
    return measure(runs, say, (HEADLINE_AGENT,))


def _of(agent: Agent, runs: int, say: Say) -> list[Case]:
    """Each run moves the volume to n2, and then cuts the power of n2."""
    rows = []
    with AgentLab(agent, default_timers=True) as lab:
        lab.make()
        say(f"agent {agent.version}: cluster up")
        service = Service(lab, "prod/svc/files", "volume-drbd")
        service.create()
        service.provision()
        for number in range(1, runs + 1):
            _make_ready(service)
            say(f"agent {agent.version}, run {number}/{runs}: the volume is on n1, and n2 has all data")
            rows.append(_run(service, 3 * number * NUMBERS))
            say("agent {}, run {}/{}: move {:.2f} s, power cut {:.2f} s, lost {}".format(agent.version, number, runs, *rows[-1]))
    return [replace(cases[agent.version], runs=values) for cases, values in zip((MOVED, CUT, LOST), zip(*rows))]


def _make_ready(service: Service) -> None:
    """Switch n2 on again after a power cut, and wait until both nodes have all data."""
    if not service.lab.nodes["n2"].alive:
        service.lab.boot("n2")
        service.lab.await_whole()
        service.await_placed("n1")
    service.await_good()


def _run(service: Service, first: int) -> tuple[float, float, int]:
    """The seconds of the move, the seconds of the power cut, and the acknowledged writes that are missing afterwards."""
    service.write("n1", first)
    service.stop_writing("n1")
    acknowledged = service.acknowledged("n1")
    moved = _until_written(service, "n2", first + NUMBERS, lambda: service.order("switch"))
    service.await_placed("n2")
    cut = _until_written(service, "n1", first + 2 * NUMBERS, service.lab.nodes["n2"].kill)
    service.stop_writing("n1")
    acknowledged |= service.acknowledged("n2") | service.acknowledged("n1")
    return moved, cut, len(acknowledged - service.held("n1"))


def _until_written(service: Service, name: str, first: int, fault: Callable[[], None]) -> float:
    """Seconds from the fault to the first acknowledged write on this node. No node is asked meanwhile, because that would slow it down."""
    lab, node = service.lab, service.lab.nodes[name]
    (node.shared / "acknowledged").unlink(missing_ok=True)
    node.must(f": >/run/writer.log; {WRITER} {service.mount} {first} >/run/writer.log 2>&1 & echo $! >/run/writer.pid")
    lab.until(f"{name}: a waiting writer", lambda: node.must("cat /run/writer.log"), "ready".__eq__, SECONDS)
    began = time.monotonic()
    fault()
    lab.until(f"{name}: an acknowledged write", lambda: len(service.acknowledged(name)), bool, SECONDS)
    return time.monotonic() - began
