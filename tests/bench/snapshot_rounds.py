"""Many rounds of snapshots.

One node sends to one standby without a rest, while a process overwrites random blocks of a 2 MB file. The last tenth of 10,000 rounds is
compared with the second one. The room is what both file systems use.
"""

from __future__ import annotations

import json
import sys
import time
from contextlib import closing
from dataclasses import replace

from stage import Say

from osvc_ha.lab.processes import wait_until
from osvc_ha.lab.report import Case
from tests.support.folders.snapshot_nodes import DISK, Nodes

LEAST_RUNS = 10_000
TIME = Case("snapshots, 10,000 rounds: a late round, against an early one", "ms", (), 1.2)
ROOM = Case("snapshots, 10,000 rounds: the room in the end, against early", "MB", (), 1.2)
FIGURES = (TIME, ROOM)
WRITER = """
import os, random, time
file = os.open("file", os.O_CREAT | os.O_WRONLY)
for block in range(500):
    os.pwrite(file, os.urandom(4096), 4096 * block), block % 16 or os.fsync(file)
while True:
    os.pwrite(file, os.urandom(4096), 4096 * random.randrange(500)), time.sleep(0.02)
"""


def measure(runs: int, say: Say) -> list[Case]:
    """No keyword allows so short an interval, so the sender's orders are rewritten."""
    nodes, times, rooms = Nodes(), [], []
    with closing(nodes.machines):
        nodes.do("n1", "start")
        (orders,) = nodes.file("n1", "/run/osvc_ha/snapshots/folders").iterdir()
        fields = json.loads(orders.read_text())
        nodes.contain("n1", sys.executable, "-c", WRITER)
        nodes.copied("n1")
        orders.with_name(".new").write_text(json.dumps({"config": {**fields["config"], "interval": 0}, "peers": ["n2"]}))
        orders.with_name(".new").rename(orders)
        nodes.sh("n1", "kill -9 $(pgrep -f '^[^ ]*python.*snapshots[.]sender')")
        for run in range(runs):
            last, began = nodes.newest("n2"), time.perf_counter()
            wait_until("the next snapshot", lambda last=last: nodes.newest("n2") != last, 60, 0.004)
            times.append(1000 * (time.perf_counter() - began))
            if run % max(1, runs // 100) == 0:
                rooms.append(sum(int(nodes.sh(name, f"findmnt -bno USED {DISK}")) for name in ("n1", "n2")) / 2**20)
                say(f"round {run + 1}/{runs}: {times[-1]:.0f} ms, {rooms[-1]:.0f} MB")
    return [_compare(TIME, times), _compare(ROOM, rooms)]


def _compare(case: Case, values: list[float]) -> Case:
    tenth = max(1, len(values) // 10)
    return replace(case, runs=tuple(values[-tenth:]), baseline=tuple(values[tenth : 2 * tenth] or values))
