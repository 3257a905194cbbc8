"""Three members of Patroni begin.

Beside an etcd that runs, from empty directories to a leader with two standbys that confirm commits. The baseline is three Patronis that
are started by hand, with the same times. Then, once, `osvc-ha patroni import` of 1 GB of pgbench's tables: from the stop of the old server
to the first commit of the new one.
"""

from __future__ import annotations

import contextlib
import time
from dataclasses import replace

from patroni_stage import Nodes
from stage import Say

from osvc_ha.lab.postgres_programs import why_no_patroni
from osvc_ha.lab.processes import Run, reserve
from osvc_ha.lab.report import Case

LEAST_RUNS = 20
FIGURES = (
    Case("Patroni: three members from nothing, against by hand", "s", (), 1.5),
    Case("Patroni: downtime of an import of 1 GB", "s", ()),
)


def measure(runs: int, say: Say) -> list[Case]:
    """In turn."""
    if why := why_no_patroni({}):
        say(f"{why}: not measured")
        return []
    pairs = []
    for _ in range(runs):
        pairs.append((_begin(by_hand=False), _begin(by_hand=True)))
        say("{:.1f} s, by hand {:.1f} s".format(*pairs[-1]))
    ours, theirs = zip(*pairs)
    return [replace(FIGURES[0], runs=ours, baseline=theirs), replace(FIGURES[1], runs=(_import(),))]


@contextlib.contextmanager
def _nodes():
    with Run("osvc_ha-bench-") as run, reserve() as reserved, (lab := Nodes(run, reserved)).opened():
        lab.start_etcd("n1")
        yield lab


def _begin(by_hand: bool) -> float:
    with _nodes() as lab:
        began = time.monotonic()
        if by_hand:
            for node in lab.nodes:
                lab.by_hand(node, synchronous_mode="quorum", ttl=20, retry_timeout=5)
        else:
            lab.start(*lab.nodes)
        lab.await_complete()
        return time.monotonic() - began


def _import() -> float:
    with _nodes() as lab:
        home = lab.home("old")
        lab.as_postgres("initdb", "-NA", "trust", "-U", "postgres", home / "data")
        lab.as_postgres("pg_ctl", "start", "-D", home / "data", "-l", home / "log", "-o", f"-h '' -k {home} --max_wal_size=128MB")
        lab.as_postgres("pgbench", "-iqs68", "-h", home, "-U", "postgres")
        began = time.monotonic()
        lab.as_postgres("pg_ctl", "stop", "-D", home / "data")
        lab.must("n1", f"patroni import {home}/data --yes")
        lab.start("n1")
        lab.sql("n1", "UPDATE pgbench_branches SET bbalance = 1")
        return time.monotonic() - began
