"""Blackouts and reboots, on nodes that boot.

Debian 13 with systemd, as docs/start.md leaves it, with Redis, MongoDB and PostgreSQL under Patroni. One client of each writes ten times
a second. All nodes lose power at once, and boot in a random order, the later ones up to 150 s after the first. Half of these delays are
under 20 s, because the agents end their wait for each other then. In every fourth run the last node stays off until all three clients
write again. In every third run a person has frozen that node. The first write counts from the boot that makes a majority of nodes that
nobody froze. Then each node reboots in turn.
"""

from __future__ import annotations

import random
import time
from dataclasses import replace

from agent_stage import Agent, agents

# isort: split
from stage import Say

from osvc_ha.lab.report import Case
from osvc_ha.planner.errors import ApplyError
from tests.support.clients.boot_writers import SERVICES, Writer, durable_losses, writing
from tests.support.clusters.boot_lab import BootLab
from tests.support.nodes import boot_image

LEAST_RUNS = 20
LATEST = 150.0
NAMES = {"redis": "Redis", "mongo": "MongoDB", "patroni": "PostgreSQL"}
KINDS = {
    **{
        f"first {system}": (f"blackout: from the majority's boot to the first write of {name}", "s", 30.0, None)
        for system, name in NAMES.items()
    },
    "lost": ("blackout: commits and majority writes lost", "writes", 0, 0),
    "old lost": ("blackout: Redis writes lost from before the last 2 s", "writes", 0, 0),
    "thawed": ("blackout: a person's freezes undone", "nodes", 0, 0),
    **{f"gap {system}": (f"reboot: longest gap of {name}", "s", None, None) for system, name in NAMES.items()},
    "reboot lost": ("reboot: acknowledged writes lost", "writes", 0, 0),
}
CASES = {
    (version, key): Case(f"agent {version}, {name}", unit, (), *limits)
    for version in ("2.1", "3")
    for key, (name, unit, *limits) in KINDS.items()
}
FIGURES = tuple(CASES.values())
Runs = dict[str, list[float]]


def measure(runs: int, say: Say, round_trip: float = 0.0) -> list[Case]:
    """One cluster for each agent. round_trip: in seconds. Distant nodes get no reboots."""
    if why := boot_image.why_not():
        say(f"{why}: not measured")
        return []
    return [
        replace(CASES[agent.version, key], runs=tuple(found))
        for agent in agents(say)
        for key, found in _of(agent, runs, say, round_trip).items()
        if found
    ]


def _of(agent: Agent, runs: int, say: Say, round_trip: float) -> Runs:
    lab = BootLab(agent, "13", round_trip)
    try:
        lab.start()
        lab.add_databases()
        return measure_on(lab, runs, say, reboots=not round_trip)
    except AssertionError as error:
        raise ApplyError(str(error)) from error
    finally:
        lab.close()


def measure_on(lab: BootLab, runs: int, say: Say, reboots: bool) -> Runs:
    """The same schedule in every call."""
    found: Runs = {key: [] for key in KINDS}
    chance = random.Random(1)
    with writing(lab) as writers:
        for number in range(1, runs + 1):
            order, delays = chance.sample(lab.names, 3), [0.0, *sorted(LATEST * chance.random() ** 3 for _ in range(2))]
            _blackout(lab, writers, dict(zip(order, delays)), number % 4 == 0, number % 3 == 0, found)
            say(
                f"agent {lab.agent.version}, run {number}/{runs}: "
                + ", ".join(f"{one} {found[f'first {one}'][-1]:.0f} s" for one in SERVICES)
            )
        for name in lab.names if reboots else ():
            began = time.monotonic()
            lab.follow("runbooks", "Patch day", name)
            for system, writer in writers.items():
                found[f"gap {system}"].append(writer.gap(began))
            found["reboot lost"].append(sum(len(writer.lost()) for writer in writers.values()))
    return found


def _blackout(lab: BootLab, writers: dict[str, Writer], delays: dict[str, float], stays_off: bool, frozen: bool, found: Runs) -> None:
    _, second, last = delays
    if frozen:
        lab.order(last, "freeze_node")
    lab.cut_power(*lab.names)
    began, booted = time.monotonic(), {}
    for name in (one for one in delays if not (stays_off and one == last)):
        time.sleep(max(0.0, began + delays[name] - time.monotonic()))
        booted[name] = time.monotonic()
        lab.boot(name)
    for system, writer in writers.items():
        found[f"first {system}"].append(writer.first_after(booted[second]))
    losers = [system for system, _ in durable_losses(writers)]
    found["lost"].append(len(losers) - losers.count("redis"))
    found["old lost"].append(losers.count("redis"))
    if stays_off:
        lab.boot(last)
    if frozen:
        lab.wait(f"{last} has joined", lambda: "frozen by a person" in str(lab.status(second)) or not lab.frozen(last))
        lab.osvc_ha(last, "thaw")
        found["thawed"].append(float(not lab.frozen(last)))
        lab.order(last, "thaw_node")
    lab.await_serving()
