"""Power cuts under MariaDB, in a folder by snapshots.

A client makes a bank transfer every 10 ms, and writes a file for each without syncing it. In turn the active node and a standby lose their
power, at a random moment of `interval = 1`. Their disks forget what was not synced. MariaDB then starts on the next node, or on the
snapshot that the standby has after its boot. The part fails unless the sum is right, the tables are whole, and every row has its file.
The figures are those of the active node's half of the 100 cuts.
"""

from __future__ import annotations

import random
from contextlib import closing
from dataclasses import replace

from stage import Say

from osvc_ha.lab.report import Case
from tests.support.folders.snapshot_nodes import DISK, Nodes

LEAST_RUNS = 100
LOST = Case("MariaDB by snapshots, power cut: seconds of commits lost", "s", ())
BEYOND = Case("MariaDB by snapshots, power cut: seconds lost beyond what the status had shown", "s", (), 0, 0)
FIGURES = (LOST, BEYOND)


def measure(runs: int, say: Say) -> list[Case]:
    """The folder goes round the nodes."""
    nodes, chance, cuts = Nodes("interval=1"), random.Random(1), []
    with closing(nodes.machines):
        order = list(nodes.names)
        nodes.do(order[0], "start")
        bank, _ = nodes.open_bank(order[0])
        for run in range(runs):
            if run % 2:
                nodes.cut_standby(order[0], order[1], 1.3 * chance.random())
                say(f"run {run + 1}/{runs}: the standby {order[1]} has a whole snapshot")
            else:
                bank, *seconds = nodes.cut_under_bank(order[0], order[1], bank, 1.3 * chance.random())
                cuts.append(seconds)
                order.append(order.pop(0))
                nodes.sh(order[1], f"rm -rf {DISK}/aside/*")
                say("run {}/{}: {:.1f} s lost, {} s shown".format(run + 1, runs, *seconds))
    return [replace(LOST, runs=tuple(lost for lost, _ in cuts)), replace(BEYOND, runs=tuple(max(0, lost - shown) for lost, shown in cuts))]
