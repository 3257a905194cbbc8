"""What the checks before a DRBD promotion cost.

On the same nodes. *What the guard adds*: a START inside a Python that runs already, less its `drbdadm primary`.
Both agents also start a new process for it, which this figure leaves out. The guard
runs one `drbdsetup show`, so its time follows the speed of the machine. The baseline is a bare `drbdadm primary` before each START.
"""

from __future__ import annotations

import json
from dataclasses import replace

from drbd_promotion import STARTER, TREE
from stage import Say

from osvc_ha.lab.report import Case
from osvc_ha.lab.uml.drbd import DrbdLab
from osvc_ha.lab.uml.lab import SNAPSHOT, missing

LEAST_RUNS = 50
OWN = Case("drbd promotion: what the guard adds, against drbdadm primary", "s", (), 2.0)
FIGURES = (OWN,)


def measure(runs: int, say: Say) -> list[Case]:
    """A bare promotion and a START in turn, in one process."""
    if missing():
        say(f"needs {' '.join(missing())}: not measured")
        return []
    with DrbdLab() as lab:
        lab.make()
        found = lab.nodes["n1"].must(f"PYTHONPATH={TREE} {STARTER} pairs {SNAPSHOT} {runs}", 30.0 + 10.0 * runs)
    rows = [json.loads(line) for line in found.splitlines()]
    for row in rows:
        say("promotion: {whole:.3f} s, of it the guard {own:.3f} s with {programs} programs; bare {bare:.3f} s".format(**row))
    return [replace(OWN, runs=tuple(row["own"] for row in rows), baseline=tuple(row["bare"] for row in rows))]
