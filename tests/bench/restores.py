"""A backup of 1 GB is restored.

A million values of 1,000 bytes, on one node. Redis: from `osvc-ha restore` to the end of the start. By hand: copy the file, start
redis-server, and turn its append-only file on. MongoDB: `osvc-ha restore`, against mongorestore, into the same empty set.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import time
from dataclasses import replace
from pathlib import Path

import pymongo
import redis
from stage import Say

from osvc_ha.lab.mongo_lab import MongoLab
from osvc_ha.lab.processes import Run, reserve, wait_until
from osvc_ha.lab.programs import find_program
from osvc_ha.lab.redis_lab import Lab
from osvc_ha.lab.report import Case

LEAST_RUNS = 3
THOUSAND, SECONDS = 1000, 900.0
FIGURES = tuple(Case(f"restore of 1 GB, {name}: against its own tools", "s", (), 1.3) for name in ("Redis", "MongoDB"))


def measure(runs: int, say: Say) -> list[Case]:
    """Ours and theirs in turn."""
    found = []
    for case, kind, pairs in zip(FIGURES, (Lab, MongoLab), (_redis, _mongo)):
        with Run() as run, reserve() as reserved:
            lab = kind(run, reserved)
            lab.nodes = ("n1",)
            lab.start("n1")
            ours, theirs = zip(*pairs(lab, runs))
        say(f"{case.name}: {ours} and {theirs}")
        found.append(replace(case, runs=ours, baseline=theirs))
    return found


def _run(lab: Lab, *argv: object) -> None:
    lab.finish([lab.run.start("command", list(map(str, argv)))], SECONDS)


def _ours(lab: Lab, verb: str, *words: object) -> None:
    _run(lab, *lab.program("n1"), verb, lab.path, *words, "--here", *lab.source("n1"))


def _backup(lab: Lab) -> Path:
    _ours(lab, "backup", "--to", lab.run.directory / "saved")
    return next(lab.run.directory.glob("saved/demo*"))


def _timed(*acts) -> float:
    os.sync()
    began = time.monotonic()
    for act in acts:
        act()
    return time.monotonic() - began


def _redis(lab: Lab, runs: int):
    client, folder = redis.Redis(lab.addresses["n1"], lab.redis_port, socket_timeout=SECONDS, retry=None), lab.run.directory / "by-hand"
    client.config_set("appendonly", "no", "save", "")
    for batch in range(THOUSAND):
        client.mset({f"{batch}.{number}": os.urandom(THOUSAND) for number in range(THOUSAND)})
    file = _backup(lab)

    def loaded() -> bool:
        with contextlib.suppress(redis.ConnectionError):
            return client.dbsize() == THOUSAND**2 and not client.info("persistence")["aof_rewrite_in_progress"]

    def by_hand() -> None:
        folder.mkdir()
        shutil.copy(file, folder / "dump.rdb")
        lab.run.start("by hand", ["redis-server", "--dir", str(folder), "--bind", lab.addresses["n1"], "--port", str(lab.redis_port)])
        wait_until("the keys", loaded, SECONDS)
        client.config_set("appendonly", "yes")
        wait_until("the append-only file", loaded, SECONDS)

    for _ in range(runs):
        client.shutdown(nosave=True)
        lab.stop("n1")
        shutil.rmtree(lab.directory("n1") / "redis")
        theirs = _timed(by_hand)
        client.shutdown(nosave=True)
        shutil.rmtree(folder)
        yield _timed(lambda: _ours(lab, "restore", file, "--yes"), lambda: lab.start("n1"), lambda: wait_until("the keys", loaded)), theirs


def _mongo(lab: MongoLab, runs: int):
    with pymongo.MongoClient(lab.uri) as client:
        for _ in range(THOUSAND):
            client.shop.orders.insert_many([{"value": os.urandom(THOUSAND)} for _ in range(THOUSAND)])
        file = _backup(lab)
        tool = find_program("mongorestore"), f"--host={lab.addresses['n1']}:{lab.port}", f"--archive={file}", "--oplogReplay"
        for _ in range(runs):
            client.drop_database("shop")
            theirs = _timed(lambda: _run(lab, *tool))
            client.drop_database("shop")
            yield _timed(lambda: _ours(lab, "restore", file, "--yes")), theirs
