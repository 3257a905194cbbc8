"""Faults of PostgreSQL under Patroni.

Nodes are network namespaces, each with etcd, Patroni, its follower and HAProxy, and the template's defaults. One writer commits 50 numbers
a second through the listener of a replica's node. Where the leader is cut off, `node_silence` is 4, and a second writer is on the leader's
side: what two leaders had both acknowledged would count as lost.
"""

from __future__ import annotations

import json
import sys
from functools import partial

from patroni_stage import cut_leader, measured, rows_of, serving
from stage import Say

from osvc_ha.drill.report import Case

LEAST_RUNS = 20


def _move(lab, leader, standby, client):
    lab.stop(leader)
    lab.start(leader)


def _kill(names, lab, leader, standby, client):
    lab.kill(*(getattr(lab, name)(leader) for name in names))
    lab.flowing(client)


FAULTS = {
    "planned move": (_move, 1.5),
    "the leader's PostgreSQL is killed": (partial(_kill, ["postmaster"]), 2.0),
    "the leader's Patroni is killed": (partial(_kill, ["patroni"]), 3.0),
    "both are killed": (partial(_kill, ["patroni", "postmaster"]), 1.5),
    "a standby is cut off": (lambda lab, leader, standby, client: cut_leader(lab, standby, leader, client), 0.5),
    "the leader is cut off": (cut_leader, 8.0),
}
FIGURES = (
    *(Case(f"Patroni, {name}: outage", "s", (), limit) for name, (_, limit) in FAULTS.items()),
    Case("Patroni, all faults: acknowledged commits lost", "writes", (), 0, 0),
)


def measure(runs: int, say: Say) -> list[Case]:
    """One fault after the other."""
    return measured(__file__, FIGURES, say, runs)


if __name__ == "__main__":
    with serving(node_silence=4) as nodes:
        found = [[nodes.suffer(name, fault, fault is cut_leader) for name, (fault, _) in FAULTS.items()] for _ in range(int(sys.argv[1]))]
    json.dump(rows_of(found), sys.stdout)
