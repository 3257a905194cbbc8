"""Faults between nodes that are far apart, under a writer on each node: ``play``. The demo, the tests and the bench use it."""

from __future__ import annotations

import contextlib
import json
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import asdict
from functools import partial
from typing import Any, NamedTuple

from osvc_ha.admin.drill.ledger import Summary, summarise

from .apart import apart
from .events import Findings
from .far_lab import LABS, PATIENCE, FarLab, Network
from .load import collect, wait_flowing
from .processes import Run, wait_until
from .report import SceneResult
from .scenes import Limits, judge

RATE = 20.0
STALL_SECONDS = 2.0
# Longer than the time-outs of the groups.
LINK_SECONDS = 25.0
CALM_SECONDS = 2.0


class Played(NamedTuple):
    """What the writers saw of a fault. replaced: another node leads after it. returned: the leader changed when the fault was undone.

    leader: the node that leads after it. refused: the failed operations of the worst client that connects for each.
    """

    fault: str
    seen: Summary
    replaced: bool
    returned: bool
    leader: str
    refused: int


def play(system: str, profile: str, faults: Sequence[str], say: Callable[[str], None], followers: bool = True) -> list[Played]:
    """Return one group through these faults: the keys of FAULTS, or a number of idle seconds. profile: as ``far_lab.trips_of`` reads it."""
    rows = apart("-m", [__name__, system, profile, "followers" if followers else "alone", *faults], say)
    return [Played(fault, Summary(**seen), *rest) for fault, seen, *rest in rows]


def _pass(seconds: float) -> None:
    end = time.monotonic() + seconds
    wait_until(f"{seconds:g} s", lambda: time.monotonic() >= end, seconds + PATIENCE)


@contextlib.contextmanager
def _idle(seconds: float, lab: FarLab, leader: str) -> Iterator[None]:
    _pass(seconds)
    yield


@contextlib.contextmanager
def _end(how: str, lab: FarLab, leader: str) -> Iterator[None]:
    getattr(lab, how)(leader)
    lab.await_master(leader, PATIENCE)
    yield
    lab.start(leader)


@contextlib.contextmanager
def _cut(peers: int, both_ways: bool, seconds: float, lab: FarLab, leader: str) -> Iterator[None]:
    """The links from the leader to so many peers, for these seconds; 0: until another node leads."""
    ways = [(leader, other) for other in lab.nodes if other != leader][:peers]
    lab.network.drop(*ways, *((other, source) for source, other in ways if both_ways))
    if seconds:
        _pass(seconds)
    else:
        wait_until("another leader", lambda: bool(set(lab.leaders()) - {leader}), PATIENCE, 0.2)
    if seconds == STALL_SECONDS:
        lab.network.heal()
        _pass(5 * STALL_SECONDS)
    yield
    lab.network.heal()


Fault = Callable[[FarLab, str], AbstractContextManager[None]]
FAULTS: Mapping[str, Fault] = {
    "move": partial(_end, "stop"),
    "kill": partial(_end, "kill"),
    "power": partial(_cut, 2, True, 0.0),
    "stall": partial(_cut, 2, True, STALL_SECONDS),
    "link": partial(_cut, 1, True, LINK_SECONDS),
    "oneway": partial(_cut, 1, False, LINK_SECONDS),
}


def _perform(lab: FarLab, fault: str, tag: str) -> list[Any]:
    lab.await_whole()
    leader = lab.await_master()
    clients = [client for node in lab.nodes if (node, fault) != (leader, "power") for client in lab.writers(tag, node, RATE)]
    wait_flowing(clients, seconds=PATIENCE)
    since = time.time()
    # So that a write which the fault interrupts has begun within the scene.
    _pass(CALM_SECONDS)
    with (FAULTS.get(fault) or partial(_idle, float(fault)))(lab, leader):
        wait_flowing(clients, time.time(), PATIENCE)
        _pass(CALM_SECONDS)
        until = time.time()
        ledgers = collect(clients, PATIENCE)
        heir = next(iter(set(lab.leaders()) - {leader}), leader)
    lab.await_whole()
    seen = summarise([ledger.window(since, until) for ledger in ledgers], {client.name: lab.written(client) for client in clients})
    print(f"{fault} at {leader}: outage {seen.outage:.2f} s, failed {seen.failed}, lost {seen.lost}; {heir} leads", file=sys.stderr)
    refused = max(len(ledger.window(since, until).failed) for ledger in ledgers if not ledger.persistent)
    return [fault, asdict(seen), heir != leader, lab.await_master() != heir, heir, refused]


def main(argv: Sequence[str]) -> int:
    """Play the scenes in the namespace."""
    system, profile, way, *faults = argv
    with Run("osvc_ha-far-") as run, contextlib.closing(Network(run, profile)) as network, (lab := LABS[system](run, network)).serving():
        for node in lab.nodes if way == "followers" else ():
            lab.start_member_watch(node)
        lab.await_followed(PATIENCE)
        json.dump([_perform(lab, fault, f"far{number}") for number, fault in enumerate(faults)], sys.stdout)
    return 0


class FarScene(NamedTuple):
    """One of the demo. Its fault replaces the master."""

    name: str
    fault: str
    limits: Limits


FAR_PROFILE = "100"
FAR_SCENES = (FarScene("nodes 100 ms apart: OpenSVC moves the Redis master (planned)", "move", Limits(outage=2.0, failed=3)),)


def show(scene: FarScene, number: int) -> SceneResult:
    """Play a scene of the demo, and judge it."""
    (played,) = play("redis", FAR_PROFILE, (scene.fault,), lambda line: None)
    faults = () if played.replaced and not played.returned else ("the master is not where it should be",)
    return judge(scene.name, scene.limits, played.seen, found=Findings(faults=faults))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
