"""HAProxy and the node process die under an agent.

By SIGKILL: HAProxy's master process on each node in turn, until a client of that node reaches Redis through it again; and the node process,
until the ingress's follower has checked in the next one.
"""

from __future__ import annotations

import time
from dataclasses import replace

from agent_stage import INGRESS, Agent, HaLab, agents, follower_of, inside, serving
from stage import Say

from osvc_ha.lab.report import Case
from osvc_ha.planner.errors import ApplyError

LEAST_RUNS = 3
SECONDS = 60.0
# A second death within this time is a crash loop, which the follower leaves to the agent.
PAUSE = 11.0
# Run on the node: kills the processes, and asks until somebody answers. The old workers may answer for a moment after their master's end.
HAPROXY = """
import os, signal, socket, sys, time
master = int(open("/run/osvc_ha/haproxy/haproxy.pid").read())
workers = open(f"/proc/{master}/task/{master}/children").read().split()
os.kill(master, signal.SIGKILL)
began = time.monotonic()
while any(os.path.exists(f"/proc/{pid}") for pid in workers):
    time.sleep(0.001)
said = b""
while not said and time.monotonic() - began < 60:
    try:
        with socket.create_connection((sys.argv[1], 16379), 1) as peer:
            peer.settimeout(1)
            peer.sendall(b"PING\\r\\n")
            said = peer.recv(64)
    except OSError:
        pass
    time.sleep(0.002)
print(time.monotonic() - began if said else 60)
"""
DOOR = {of: Case(f"agent {of}: HAProxy killed, until a client is served again", "s", (), 0.5) for of in ("2.1", "3")}
FOLLOWER = {of: Case(f"agent {of}: node process killed, until a follower has checked in the next one", "s", ()) for of in ("2.1", "3")}
FIGURES = (*DOOR.values(), *FOLLOWER.values())


def measure(runs: int, say: Say) -> list[Case]:
    """Both on one cluster of each agent."""
    return [case for agent in agents(say) for case in _of(agent, runs, say)]


def _of(agent: Agent, runs: int, say: Say) -> list[Case]:
    doors: list[float] = []
    followers: list[float] = []
    with serving(agent, say) as lab:
        killed = dict.fromkeys(lab.names, 0.0)
        for number in range(runs * len(lab.names)):
            name = lab.names[number % len(lab.names)]
            time.sleep(max(0.0, killed[name] + PAUSE - time.monotonic()))
            doors.append(run_python(lab, name, HAPROXY, lab.machines.addresses[name]))
            killed[name] = time.monotonic()
            say(f"agent {agent.version}, HAProxy on {name}: {doors[-1]:.3f} s")
        for number in range(runs):
            followers.append(_follower(lab, lab.names[number % len(lab.names)]))
            say(f"agent {agent.version}, run {number + 1}/{runs}: follower: {followers[-1]:.3f} s")
    of = agent.version
    return [
        replace(DOOR[of], runs=tuple(doors)),
        replace(FOLLOWER[of], runs=tuple(followers)),
    ]


def run_python(lab: HaLab, name: str, text: str, *words: str) -> float:
    """Run a program on a node that prints seconds. ApplyError when it takes SECONDS or more."""
    done = lab.machines.run(name, ["python3", "-c", text, *words], seconds=2 * SECONDS)
    if done.code or float(done.out) >= SECONDS:
        raise ApplyError(f"{name}: not within {SECONDS:g} s: {done.words}")
    return float(done.out)


def _follower(lab: HaLab, name: str) -> float:
    old = follower_of(lab, name, INGRESS)
    began = time.monotonic()
    if lab.machines.run(name, ["kill", "-KILL", str(old)]).code:
        raise ApplyError(f"{name}: no follower to kill")
    seen = inside(lab, name, "/run/osvc_ha/prod.ingress/watch.json")
    while time.monotonic() - began < SECONDS:
        text = seen.read_text(encoding="utf-8") if seen.exists() else ""
        if f'"pid": {old},' not in text and '"looked_at": 0.0' not in text and '"looked_at"' in text:
            return time.monotonic() - began
        time.sleep(0.02)
    raise ApplyError(f"{name}: no new follower within {SECONDS:g} s")
