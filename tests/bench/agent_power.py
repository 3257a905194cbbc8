"""A node loses its power under a real agent.

With the agents' default timers (heartbeat time-out 15 s, interval 5 s, ready period 5 s), and with tuned ones (4, 1 and 2 s). By default
the agents wait 20 s, and start a service elsewhere after about 23 s. The timers must make no difference, because the followers, Sentinel
and HAProxy carry the failover. Two writers run through each other node. Alternate runs kill redis-server, which is detected at once.
Faults are at least ten seconds apart, or they would count as a crash loop. Then the node of a MongoDB primary loses its power, with a
writer at another node's port.
"""

from __future__ import annotations

import json
import sys
import time
from dataclasses import replace

from agent_stage import LSNR, Agent, HaLab, Writers, agents, agree, inside, serving
from stage import Say

from osvc_ha.agents import rest
from osvc_ha.host import Host
from osvc_ha.lab.mongo_program import find_mongod
from osvc_ha.lab.report import Case
from osvc_ha.planner.errors import ApplyError
from tests.support.clients.mongo_outsider import __file__ as outsider
from tests.support.clients.writers import OutsideRun
from tests.support.clusters.ha_lab import OPEN_MONGO
from tests.support.stores.mongods import Writer

# With two agents and two settings, that is twenty power cuts for each system.
LEAST_RUNS = 5
SET = "prod/svc/mongo"
RATE = 100.0
CALM_SECONDS = 10.0
OUTAGE, WORST = 2.5, 4.0
PATIENCE = {"defaults": ("15s", "5s", "5s"), "tuned": ("4s", "1s", "2s")}
KEYS = [(version, how) for version in ("2.1", "3") for how in PATIENCE]
CUT = {key: Case(f"agent {key[0]}, {key[1]}: power cut of the master's node, outage", "s", (), OUTAGE, WORST) for key in KEYS}
KILLED = {key: Case(f"agent {key[0]}, {key[1]}: SIGKILL of the master, outage", "s", ()) for key in KEYS}
LOST = {key: Case(f"agent {key[0]}, {key[1]}: power cut: replicated writes lost", "writes", (), 0, 0) for key in KEYS}
MONGO = {key: Case(f"agent {key[0]}, {key[1]}: power cut of the MongoDB primary's node, outage", "s", (), OUTAGE) for key in KEYS}
FIGURES = (*CUT.values(), *KILLED.values(), *LOST.values(), *MONGO.values())


def measure(runs: int, say: Say) -> list[Case]:
    """Cut and kill in turn, so that a busy moment hits both."""
    return [case for agent in agents(say) for how in PATIENCE for case in _of(agent, how, runs, say)]


def _of(agent: Agent, how: str, runs: int, say: Say) -> list[Case]:
    cuts: list[float] = []
    kills: list[float] = []
    lost: list[float] = []
    with serving(agent, say) as lab:
        _be_patient(lab, how)
        for number in range(1, runs + 1):
            outage, gone = _cut(lab)
            cuts.append(outage)
            lost.append(gone)
            outage, gone = _kill(lab)
            kills.append(outage)
            say(f"agent {agent.version}, {how}, run {number}/{runs}: cut {cuts[-1]:.2f} s, kill {kills[-1]:.2f} s, lost {lost[-1]:g}")
        lab.order("n1", "purge", seconds=90.0, path="prod/svc/redis")
        values = f"--env allow_addresses=true --env mongod={find_mongod()} --env cache_mb=256 --env oplog_mb=990"
        lab.deploy(SET, "mongodb", f"{OPEN_MONGO} {values}")
        primary = [_cut_primary(lab) for _ in range(runs)]
        say(f"agent {agent.version}, {how}: cuts of the MongoDB primary {' '.join(f'{one:.2f}' for one in primary)} s")
    measured = ((CUT, cuts), (KILLED, kills), (LOST, lost), (MONGO, primary))
    return [replace(cases[agent.version, how], runs=tuple(values)) for cases, values in measured]


def _cut_primary(lab: HaLab) -> float:
    """The first node of the scope has the highest priority."""
    if not lab.machines.running("n1"):
        lab.boot("n1")
    states = lab.machines.outside([sys.executable, outsider, "states", "27017", f"n1={lab.machines.addresses['n1']}"])
    lab.wait("n1 is the primary", lambda: json.loads(Host().run(states).out) == {"n1": 1})
    lab.wait("three instances", lambda: len(lab.placed(SET)) == 3)
    time.sleep(CALM_SECONDS)
    with OutsideRun(lab.machines) as run:
        with Writer(run, {}, 0, "cut", through=(lab.machines.addresses["n3"], 17017), anew=True) as load:
            lab.cut_power("n1")
            load.progress()
        return load.outage()


def _be_patient(lab: HaLab, how: str) -> None:
    timeout, interval, ready = PATIENCE[how]
    before = _receivers(lab)
    lab.order("n1", "patience", timeout=timeout, interval=interval, ready=ready)
    # Agent 3 starts its receivers anew for this, and forgets who was beating without calling them stale (hb/hbctrl/main.go,
    # CmdUnregister): a peer that dies before the new receiver has heard it once is never dropped.
    lab.wait("a new receiver that hears all peers on every node", lambda: _all_new(_receivers(lab), before))


def _all_new(now: dict[str, str], before: dict[str, str]) -> bool:
    return all(made and made != before[name] for name, made in now.items())


def _receivers(lab: HaLab) -> dict[str, str]:
    """Node -> when its heartbeat's receiver was made; "" when it does not hear every peer. Of agent 3; else empty."""
    return {name: _receiver(lab, name) for name in lab.names} if lab.agent.version == "3" else {}


def _receiver(lab: HaLab, name: str) -> str:
    status = rest.status(Host(), inside(lab, name, LSNR["3"]))
    streams = {one["id"]: one for one in status["cluster"]["node"][name]["daemon"]["heartbeat"]["streams"]}
    found = streams.get("hb#1.rx", {})
    beating = [peer for peer, seen in (found.get("peers") or {}).items() if seen["is_beating"]]
    return str(found["created_at"]) if len(beating) == len(lab.names) - 1 else ""


def _cut(lab: HaLab) -> tuple[float, float]:
    time.sleep(CALM_SECONDS)
    gone = lab.master()
    left = lab.others(gone)
    with Writers(lab.machines, *left, rate=RATE) as writers:
        lab.cut_power(gone)
        writers.flowing(time.time())
        agree(lab, *left)
    outage, lost = _seen(writers)
    lab.boot(gone)
    lab.wait_complete()
    agree(lab, seconds=120)
    return outage, lost


def _kill(lab: HaLab) -> tuple[float, float]:
    time.sleep(CALM_SECONDS)
    victim = lab.master()
    left = lab.others(victim)
    with Writers(lab.machines, *left, rate=RATE) as writers:
        done = lab.machines.run(victim, ["pkill", "-KILL", "-x", "redis-server"])
        if done.code:
            raise ApplyError(f"{victim}: pkill redis-server: {done.words}")
        writers.flowing(time.time())
        lab.wait("another master", lambda: _master_but(lab, victim))
    lab.order(victim, "start", seconds=90.0, path="prod/svc/redis")
    agree(lab, seconds=120)
    return _seen(writers)


def _master_but(lab: HaLab, victim: str) -> bool:
    try:
        return lab.master() != victim
    except AssertionError:
        return False


def _seen(writers: Writers) -> tuple[float, float]:
    seen = writers.seen
    return max(seen.outage_reconnecting or 0.0, seen.outage_persistent or 0.0), float(seen.lost or 0)
