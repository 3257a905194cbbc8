"""Redis and MongoDB from an image, against the same from packages.

The nodes, keywords and writers are those of a power cut at the master. For the image, each node has a Docker engine of its own. The two
ways run one after the other. The writes are those of one client without a pause, straight to the leader, for three seconds a run.
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import statistics
import sys
import time
from dataclasses import replace

import pymongo
import redis
from silent_node import CALM_SECONDS, FRONT, MONGO, REDIS, CableLab, MongoCableLab, Writer, apart, why_not
from stage import SETTLE_SECONDS, Say, settle, sleep_until, writers

from osvc_ha.lab.load import wait_flowing
from osvc_ha.lab.mongo_lab import SET
from osvc_ha.lab.mongo_program import find_mongod, why_no_mongod
from osvc_ha.lab.processes import Run
from osvc_ha.lab.report import Case
from osvc_ha.machine.processes import search

# isort: split
from tests.support.clusters.operated import Operated
from tests.support.nodes.private_engine import running_engines, why_no_engine

LEAST_RUNS = 3
FACTOR, WRITE_SECONDS = 1.3, 3.0
TITLES = {"redis": "Redis", "mongo": "MongoDB"}
FAULTS = ("planned move", "the leader is killed", "the leader is cut off")


def list_cases(title):
    return (
        *(Case(f"{title} in an image, {name}: outage", "s", ()) for name in FAULTS),
        Case(f"{title} in an image: time for a write", "ms", (), round(1 / 0.9, 2)),
        Case(f"{title} in an image: acknowledged writes lost", "writes", ()),
        Case(f"{title} in an image: the most by which a median outage exceeds {FACTOR} x that from packages", "s", (), 0.5),
    )


FIGURES = tuple(case for title in TITLES.values() for case in list_cases(title))


def measure(runs: int, say: Say) -> list[Case]:
    """The packages are the baseline."""
    if why := why_not() or why_no_engine() or why_no_mongod():
        say(f"{why}: not measured")
        return []
    found = []
    for kind, title in TITLES.items():
        packages, image = (apart(__file__, [kind, str(runs), way], say) for way in ("packages", "image"))
        *compared, lost, beyond = list_cases(title)
        cases = [replace(case, runs=tuple(ours), baseline=tuple(theirs)) for case, ours, theirs in zip(compared, image, packages)]
        most = max(statistics.median(case.runs) - FACTOR * statistics.median(case.baseline) for case in cases[: len(FAULTS)])
        found += [*cases, replace(lost, runs=tuple(image[-1])), replace(beyond, runs=(max(0.0, most),))]
    return found


def find_server(lab, node):
    """The pid file of a container has its own pid."""
    word = f"{lab.addresses[node]}:{lab.redis_port}" if lab.system == "redis" else f"{lab.directory(node)}/mongo/mongod.conf"
    return search(lambda process: word in " ".join(process.argv).split(), lab.host, ("redis-server", "mongod"))[0].pid


def do_fault(lab, name, leader, await_writes):
    if name == FAULTS[0]:
        lab.stop(leader)
    elif name == FAULTS[1]:
        os.kill(find_server(lab, leader), signal.SIGKILL)
    else:
        lab.cut(leader)
    sleep_until(time.time() + 0.5)
    await_writes()
    lab.heal(leader)
    lab.start(leader)


def suffer(lab, name, tag):
    """Returns the outage, and the writes lost."""
    sleep_until(time.time() + CALM_SECONDS)
    lab.await_settled()
    leader = lab.await_master()
    if lab.system == "redis":
        clients = writers(lab, tag, without=leader)
        wait_flowing(clients)
        do_fault(lab, name, leader, lambda: wait_flowing(clients, since=time.time(), seconds=SETTLE_SECONDS))
        seen = settle(lab, clients)
        return seen.outage(), seen.lost
    through = next(at for node, at in lab.addresses.items() if node != leader), lab.write_port
    with Writer(lab.run, lab.addresses, lab.port, tag, SET, through=through, anew=True) as load:
        do_fault(lab, name, leader, lambda: load.progress(1))
        load.progress(1)
    return load.outage(), len(load.lost())


def time_write(lab):
    """In milliseconds."""
    at, count = (lab.addresses[lab.await_master()], lab.redis_port), 0
    with redis.Redis(*at) if lab.system == "redis" else pymongo.MongoClient(*at, directConnection=True) as client:
        end = time.monotonic() + WRITE_SECONDS
        while time.monotonic() < end:
            client.incr("count") if lab.system == "redis" else client.bench.counts.insert_one({})
            count += 1
    return 1000 * WRITE_SECONDS / count


def run_once(lab, number):
    outages, lost = zip(*(suffer(lab, name, f"run{number}fault{place}") for place, name in enumerate(FAULTS)))
    print(f"{lab.system}: outages {' '.join(f'{outage:.2f}' for outage in outages)} s, lost {lost}", file=sys.stderr, flush=True)
    return [*outages, time_write(lab), sum(lost)]


def main(kind, runs, way):
    with Run("osvc_ha-bench-") as run, contextlib.ExitStack() as stack:
        lab = CableLab(run, redis=REDIS, haproxy=FRONT) if kind == "redis" else MongoCableLab(run, **MONGO)
        if way == "image":
            program = shutil.which("redis-server") if kind == "redis" else os.path.realpath(find_mongod())
            engines, image = stack.enter_context(running_engines(lab, lambda engine: engine.make_bare_image("store:lab", program)))
            for node, engine in engines.items():
                Operated.give(lab, kind, node, image=image, engine=engine.program, **({"mongod": program} if kind == "mongo" else {}))
        lab.bring_up()
        for node in lab.nodes:
            lab.start_member_watch(node)
        json.dump(list(zip(*(run_once(lab, number) for number in range(int(runs))))), sys.stdout)


if __name__ == "__main__":
    main(*sys.argv[1:])
