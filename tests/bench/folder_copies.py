"""A large folder by copies.

Three nodes in namespaces, with their disks in memory, have 100,000 files of 20 kB in 1,000 directories. The idle cost is that of both
senders for 30 s, plus their comparison of all files once in `rescan`. A move is the stop on one node and the start on the next,
after 100 files have changed. The bare rsync sends the same change to one node, over ssh.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import closing
from dataclasses import replace

from stage import Say

from osvc_ha.lab.processes import wait_until
from osvc_ha.lab.report import Case
from osvc_ha.systems.folder.config import Config
from tests.support.folders.folder_nodes import DATA, Nodes

LEAST_RUNS = 3
IDLE = Case("folder of 100,000 files: idle, share of a core", "%", (), 2.0)
CHANGE = Case("folder of 100,000 files: from a write until a standby has it", "s", (), None, 10.0)
MOVE = Case("folder of 100,000 files: stop and start of a planned move, against a bare rsync", "s", (), 1.5)
FIGURES = (IDLE, CHANGE, MOVE)
FILL = f"mkdir -p {DATA}; cd {DATA}; for d in $(seq 1000); do mkdir $d; head -c 2000000 /dev/urandom | split -b 20000 - $d/; done"
WRITE = "for file in 1/*; do date >>$file; done"
IDLE_SECONDS = 30


def measure(runs: int, say: Say) -> list[Case]:
    """The folder moves to and fro."""
    nodes, changes, moves, bare = Nodes(), [], [], []
    with closing(nodes.machines):
        nodes.sh("n1", FILL)
        nodes.do("n1", "start")
        for run in range(runs):
            active, heir = ("n1", "n2")[:: -1 if run % 2 else 1]
            say(f"run {run + 1}/{runs}")
            nodes.copied(active, seconds=600)
            nodes.copied(active)
            nodes.write(active, f"touch 2/new{run}")
            changes.append(wait_until("the new file", nodes.file(heir, f"{DATA}/2/new{run}").exists, 60))
            nodes.copied(active)
            nodes.write(active, WRITE)
            stop = _timed(nodes.do, active, "stop")
            nodes.write(active, WRITE)
            bare.append(_timed(nodes.write, active, f"rsync -a --delete ./ {heir}:{DATA}/"))
            moves.append(stop + _timed(nodes.do, heir, "start"))
        nodes.copied(heir)
        comparison = _cpu_seconds(nodes, heir)
        time.sleep(IDLE_SECONDS)
        idle = (_cpu_seconds(nodes, heir) - comparison) / IDLE_SECONDS + comparison / Config.rescan
    return [replace(IDLE, runs=(100 * idle,)), replace(CHANGE, runs=tuple(changes)), replace(MOVE, runs=tuple(moves), baseline=tuple(bare))]


def _timed(action: Callable[..., object], *arguments: str) -> float:
    began = time.perf_counter()
    action(*arguments)
    return time.perf_counter() - began


def _cpu_seconds(nodes: Nodes, name: str) -> float:
    lines = nodes.sh(name, "for pid in $(pgrep -f 'client[.]sender|^ssh '); do cat /proc/$pid/stat; done").splitlines()
    return sum(int(ticks) for line in lines for ticks in line.split()[13:17]) / 100
