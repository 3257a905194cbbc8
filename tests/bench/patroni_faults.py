"""Faults of PostgreSQL under Patroni.

Nodes are network namespaces, each with etcd, Patroni, its follower and HAProxy, and the template's defaults. One writer commits 50 numbers
a second through the listener of a replica's node. Where the leader is cut off, `node_silence` is 4, and a second writer is on the leader's
side: what two leaders had both acknowledged would count as lost. For the other nodes, a leader that is cut off is the same as a leader
without power. The command of a planned move is the driver's stop, without an agent.

The outage after a killed PostgreSQL varies, probably because the nodes share their cores. Around the leader's restart, Patroni on each
replica opens a new connection for every health check, which takes CPU. Nodes with their own cores were not measured.
A kill costs 1.1 to 3.0 s (median of eight: 2.0 s). A listener for readers triples the health checks. With one, a kill costs 1.1 to 4.3 s
(median 2.6 s), and a planned move 1.2 to 2.7 s.
"""

from __future__ import annotations

import json
import sys
from functools import partial

from patroni_stage import WritersOnly, cut_leader, measured, serving
from stage import Say, timed, until_moved

from osvc_ha.lab.report import Case

LEAST_RUNS = 20
MOVE, KILL, CUT = "planned move", "the leader's PostgreSQL is killed", "the leader is cut off"


def _move(lab, leader, standby, client):
    lab.last_stop = timed(lab.stop, leader)
    lab.start(leader)


def _kill(names, lab, leader, standby, client):
    lab.kill(*(getattr(lab, name)(leader) for name in names))
    lab.flowing(client)


FAULTS = {
    MOVE: (_move, 1.5),
    KILL: (partial(_kill, ["postmaster"]), 2.0),
    "the leader's Patroni is killed": (partial(_kill, ["patroni"]), 3.0),
    "both are killed": (partial(_kill, ["patroni", "postmaster"]), 1.5),
    "a standby is cut off": (lambda lab, leader, standby, client: cut_leader(lab, standby, leader, client), 0.5),
    CUT: (cut_leader, 8.0),
}
HEADLINE_FAULTS = (MOVE, KILL, CUT)
OUTAGES = {name: Case(f"Patroni, {name}: outage", "s", (), limit) for name, (_, limit) in FAULTS.items()}
MOVED = Case("Patroni, planned move: from the command to the next write", "s", ())
LOST = Case("Patroni, all faults: acknowledged commits lost", "writes", (), 0, 0)
HEADLINE_LOST = Case("Patroni, planned move, PostgreSQL killed and leader cut off: acknowledged commits missing", "writes", (), 0, 0)
FIGURES = (*OUTAGES.values(), MOVED, HEADLINE_LOST, LOST)


def measure(runs: int, say: Say) -> list[Case]:
    """One fault after the other."""
    return measured(__file__, FIGURES, say, runs, *FAULTS)


def headline(runs: int, say: Say) -> list[Case]:
    """Only the faults that the README names."""
    return measured(__file__, (*(OUTAGES[name] for name in HEADLINE_FAULTS), MOVED, HEADLINE_LOST), say, runs, *HEADLINE_FAULTS)


def _run(lab, names):
    """The figures of one run, in the order of FIGURES."""
    lost = {}
    for name in names:
        fault = FAULTS[name][0]
        outage, lost[name] = lab.suffer(name, fault, fault is cut_leader)
        if name == MOVE:
            moved = until_moved(lab.last_ledger, *lab.last_stop)
        yield outage
    yield from (moved, sum(lost[name] for name in HEADLINE_FAULTS), sum(lost.values()))


if __name__ == "__main__":
    with serving(kind=WritersOnly, node_silence=4) as nodes:
        found = [list(_run(nodes, sys.argv[2:])) for _ in range(int(sys.argv[1]))]
    json.dump(list(zip(*found)), sys.stdout)
