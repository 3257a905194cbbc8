"""The node of the Redis master, or of the MongoDB primary, loses its power.

Nodes are network namespaces on one bridge, and the cable of one is pulled: the others hear nothing more from it, as without power. With
the defaults of the service templates, and ten seconds after the last failover, else it would be taken for a crash loop. The writers go
through the HAProxies of the other nodes, and connect again as soon as a server answers. *Nobody asks*: the same cluster without the
followers of the service.
"""

from __future__ import annotations

import contextlib
import json
import sys
import time
from collections.abc import Iterator, Sequence
from dataclasses import replace

from stage import SETTLE_SECONDS, Say, make_ready, settle, sleep_until, writers

from osvc_ha.lab.load import wait_flowing
from osvc_ha.lab.mongo_lab import SET
from osvc_ha.lab.mongo_program import why_no_mongod
from osvc_ha.lab.processes import Run, wait_until
from osvc_ha.lab.report import Case
from osvc_ha.systems.mongo.config import Config as MongoConfig
from osvc_ha.systems.redis.config import Config as RedisConfig
from tests.support.nodes.cable_lab import CableLab, MongoCableLab, apart, why_not
from tests.support.stores.mongods import Writer

LEAST_RUNS = 20
ALONE_RUNS = 3
MOST = 2.5
CALM_SECONDS = 10.0
KINDS = ("redis", "mongo")
WAYS = ("alone", "asked")
# The keywords' defaults, where the drill's own labs have shorter ones.
REDIS = {name: str(getattr(RedisConfig("", ""), name)) for name in ("down_after", "failover_timeout")}
MONGO = {"election_timeout": str(MongoConfig("", "").election_timeout)}
FRONT = {"check_interval": "200", "check_timeout": "1000"}
FIGURES = tuple(
    case
    for system in ("Redis master", "MongoDB primary")
    for case in (
        Case(f"power cut at the {system}: outage", "s", (), MOST),
        Case(f"power cut at the {system}: acknowledged writes lost", "writes", (), 0, 0),
        Case(f"power cut at the {system}, nobody asks: outage", "s", ()),
    )
)


def measure(runs: int, say: Say, ways: Sequence[str] = WAYS) -> list[Case]:
    """Start ourselves in a namespace for each system, and read what it measured."""
    cases: list[Case] = []
    for number, kind in enumerate(KINDS):
        why = why_not() or (why_no_mongod() if kind == "mongo" else "")
        if why:
            say(f"{kind}: {why}: not measured")
            continue
        told = apart(__file__, [kind, str(runs), *ways], say)
        outage, lost, alone = FIGURES[3 * number : 3 * number + 3]
        cases += [
            replace(outage, runs=tuple(row[0] for row in told["asked"])),
            replace(lost, runs=tuple(row[1] for row in told["asked"])),
            replace(alone, runs=tuple(row[0] for row in told.get("alone", ()))),
        ]
    return [case for case in cases if case.runs]


def headline(runs: int, say: Say) -> list[Case]:
    """Only the runs with followers."""
    return measure(runs, say, ("asked",))


def main(argv: list[str]) -> int:
    """The runs of one system, in the namespace: rows of (outage, lost) as JSON."""
    kind, runs = argv[0], int(argv[1])
    rows: dict[str, list[tuple[float, int]]] = {}
    with Run("osvc_ha-bench-") as run:
        lab = CableLab(run, redis=REDIS, haproxy=FRONT) if kind == "redis" else MongoCableLab(run, **MONGO)
        lab.bring_up()
        calm = 0.0
        for way in argv[2:]:
            if way == "asked":
                for node in lab.nodes:
                    lab.start_member_watch(node)
                sleep_until(time.time() + 5)
            # Nobody doubts the baseline: a time-out.
            for number in range(1, (runs if way == "asked" else min(runs, ALONE_RUNS)) + 1):
                sleep_until(calm)
                tag = f"{way}{number}"
                row = _mongo(lab, tag) if isinstance(lab, MongoCableLab) else _redis(lab, tag)
                rows.setdefault(way, []).append(row)
                calm = time.time() + CALM_SECONDS
                print(f"{kind}, {way}, run {number}/{runs}: outage {row[0]:.2f} s, lost {row[1]}", file=sys.stderr, flush=True)
    json.dump(rows, sys.stdout)
    return 0


def _redis(lab: CableLab, tag: str) -> tuple[float, int]:
    lab.await_settled()
    master = lab.await_master()
    clients = writers(lab, tag, without=master)
    wait_flowing(clients)
    with _without_power(lab, master):
        wait_flowing(clients, since=time.time() + 0.5, seconds=SETTLE_SECONDS)
    wait_until(f"{master} to follow the new master", lambda: lab.role(master) == "slave", SETTLE_SECONDS)
    seen = settle(lab, clients)
    make_ready(lab, master)
    return seen.outage(), seen.lost


def _mongo(lab: MongoCableLab, tag: str) -> tuple[float, int]:
    primary = lab.await_master()
    other = next(node for node in lab.nodes if node != primary)
    with Writer(lab.run, lab.addresses, lab.port, tag, SET, through=(lab.addresses[other], lab.write_port), anew=True) as load:
        with _without_power(lab, primary):
            sleep_until(time.time() + 0.5)
            load.progress(1)
        lab.await_complete()
        load.progress(1)
    return load.outage(), len(load.lost())


@contextlib.contextmanager
def _without_power(lab: CableLab, node: str) -> Iterator[None]:
    lab.cut(node)
    try:
        yield
    finally:
        lab.heal(node)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
