"""Faults of PostgreSQL under Patroni.

Nodes are network namespaces, each with etcd, Patroni, its follower and HAProxy, and the template's defaults. One writer commits 50 numbers
a second through the listener of a replica's node. Where the leader is cut off, `node_silence` is 4.
"""

from __future__ import annotations

import json
import os
import signal
import sys
import time
from dataclasses import replace
from functools import partial
from pathlib import Path

from stage import Say, sleep_until

from osvc_ha.drill.load import wait_flowing
from osvc_ha.drill.patroni_lab import PatroniLab
from osvc_ha.drill.postgres_programs import why_no_patroni
from osvc_ha.drill.processes import Run
from osvc_ha.drill.report import Case
from osvc_ha.drill.scenes import run_under
from osvc_ha.follower.loop import UNWELL
from osvc_ha.systems.patroni.client.process import find
from osvc_ha.systems.patroni.config import Config

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lab"))

from cable_lab import CableLab, apart, why_not

LEAST_RUNS = 20


class Nodes(CableLab, PatroniLab):
    def _settings(self, node, redis, haproxy):
        usual = super()._settings(node, redis, haproxy)
        return {**usual, "patroni": {**usual["patroni"], "node_silence": "4", "clients": "samenet"}}


def _move(lab, node, client):
    lab.stop(node)
    lab.start(node)


def _kill(names, lab, node, client):
    pids = {"patroni": find(Config(directory=str(lab.directory(node) / "pg")), lab.host), "postgres": lab.postmaster(node)}
    assert all(pids.values())
    for name in names:
        os.kill(pids[name], signal.SIGKILL)
    # The listener closes only after its checks have failed.
    wait_flowing([client], time.time() + 2, 60)


def _cut(lab, node, client):
    lab.cut(node)
    wait_flowing([client], time.time() + 2, 60)
    lab.heal(node)


FAULTS = {
    "planned move": (_move, 1.5),
    "the leader's PostgreSQL is killed": (partial(_kill, ["postgres"]), 2.0),
    "the leader's Patroni is killed": (partial(_kill, ["patroni"]), 3.0),
    "both are killed": (partial(_kill, ["patroni", "postgres"]), 1.5),
    "a standby is cut off": (_cut, 0.5),
    "the leader is cut off": (_cut, 8.0),
}
FIGURES = (
    *(Case(f"Patroni, {name}: outage", "s", (), limit) for name, (_, limit) in FAULTS.items()),
    Case("Patroni, all faults: acknowledged commits lost", "writes", (), 0, 0),
)


def measure(runs: int, say: Say) -> list[Case]:
    """Start ourselves in a namespace, and read what was measured there."""
    if why := why_not() or why_no_patroni({}) or ("PostgreSQL's account needs root here" if os.geteuid() else ""):
        say(f"{why}: not measured")
        return []
    return [replace(case, runs=tuple(row)) for case, row in zip(FIGURES, apart(__file__, [str(runs)], say))]


def main(runs: int) -> None:
    """Print the runs of each figure as JSON."""
    rows = [[] for _ in FIGURES]
    with Run("osvc_ha-bench-") as run, (lab := Nodes(run)).opened():
        lab.bring_up()
        for node in lab.nodes:
            lab.start_member_watch(node)
        for _ in range(runs):
            for row, (name, (fault, _)) in zip(rows, FAULTS.items()):
                # Until the followers know the processes that the last fault has left.
                sleep_until(time.time() + UNWELL)
                leader = lab.await_master()
                entry, standby = (node for node in lab.nodes if node != leader)
                client = lab.client(f"writer{len(rows[-1])}", entry, 50)
                (ledger,) = run_under([client], partial(fault, lab, standby if "standby" in name else leader, client))
                lab.await_complete()
                row.append(ledger.outage)
                rows[-1].append(len(ledger.acked - lab.kept(client)))
                print(f"{name}: outage {row[-1]:.2f} s, lost {rows[-1][-1]}", file=sys.stderr, flush=True)
    json.dump(rows, sys.stdout)


if __name__ == "__main__":
    main(int(sys.argv[1]))
