"""Power cuts under a SQLite writer, in a folder by copies.

The writer commits every 5 ms, with and without WAL in turn. Its node is killed at a random moment of `interval = 1`, and the next
node starts. The part fails unless `integrity_check` passes there, and every transaction is whole.
"""

from __future__ import annotations

import random
from contextlib import closing
from dataclasses import replace

from stage import Say

from osvc_ha.lab.report import Case
from tests.support.folders.folder_nodes import Nodes

LEAST_RUNS = 50
LOST = Case("SQLite by copies, power cut: seconds of commits lost", "s", ())
BEYOND = Case("SQLite by copies, power cut: seconds lost beyond what the status had shown", "s", (), 0, 0)
FIGURES = (LOST, BEYOND)


def measure(runs: int, say: Say) -> list[Case]:
    """The folder goes round the nodes."""
    nodes, chance, cuts = Nodes("interval=1"), random.Random(1), []
    with closing(nodes.machines):
        nodes.do("n1", "start")
        for run in range(runs):
            cuts.append(
                nodes.cut_under_sqlite(f"n{run % 3 + 1}", f"n{(run + 1) % 3 + 1}", ("WAL", "DELETE")[run % 2], 1.3 * chance.random())
            )
            say("run {}/{}: {:.1f} s lost, {} s shown".format(run + 1, runs, *cuts[-1]))
    return [replace(LOST, runs=tuple(lost for lost, _ in cuts)), replace(BEYOND, runs=tuple(max(0, lost - shown) for lost, shown in cuts))]
