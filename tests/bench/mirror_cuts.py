"""Power cuts under MariaDB and SQLite, in a mirror.

Three User-Mode-Linux nodes have real DRBD, and every other run has a round trip of 20 ms. A program commits a row to both and closes a
file without a sync, every 50 ms. The active node or its partner loses its power. In a third of the runs the folder has just begun to
grow, and in another third the last cut's copy is not awaited. The service then starts on any other node.
These figures have SQLite only with WAL; `make test` cuts the power after a commit without it.
"""

from __future__ import annotations

import random
import time
from dataclasses import replace

from stage import Say

from osvc_ha.lab.report import Case
from tests.support.folders.folder_nodes import DATA
from tests.support.folders.mirror_nodes import MirrorLab

LEAST_RUNS = 30
COMMITS = Case("MariaDB and SQLite in a mirror, power cut: confirmed commits lost", "commits", (), 0, 0)
FILES = Case("mirror, power cut: age of the oldest closed file that is lost, less three round trips", "s", (), None, 0.2)
FIGURES = (COMMITS, FILES)
GROW = f"setsid fallocate -l 60M {DATA}/large-$RANDOM$$ >/dev/null 2>&1 &"


class RoomyLab(MirrorLab):
    memory = 512
    patience = 100


def measure(runs: int, say: Say) -> list[Case]:
    """The numbers are seeded."""
    chance, commits, ages, known = random.Random(1), [], [], set()
    with RoomyLab("partner_timeout=5", "headroom=200") as lab:
        lab.boot()
        active = "n1"
        lab.do(active, "start")
        lab.write(active, "mkdir mariadb")
        lab.begin_writing(active)
        for run in range(runs):
            round_trip = 0.02 * (run % 2)
            if run % 3 != 2:
                lab.expect("two copies", lambda active=active: len(lab.read_holders(active)) == 2)
            lab.set_round_trip(round_trip)
            lab.await_writes(chance.randint(10, 30))
            if run % 3 == 1:
                lab.sh(active, GROW)
                lab.await_writes(chance.randint(1, 8))
            victim = active if chance.random() < 0.6 else lab.read_partner(active)
            lab.nodes[victim].kill()
            cut = time.time()
            if victim == active:
                active = _fail_over(lab, victim, chance.choice(lab.alive()))
            else:
                lab.await_writes()
                lab.end_writing(active)
            rows, files = lab.list_losses(active)
            closed = lab.read_confirmed()
            commits.append(len(rows))
            ages.append(max([0.0, *(cut - closed[number] - 3 * round_trip for number in set(files) - known)]))
            known.update(files)
            say(f"run {run + 1}/{runs}: {victim} is cut, {active} serves; {len(rows)} commits lost, and files of {ages[-1]:.2f} s")
            if victim not in lab.alive():
                lab.boot(victim)
            lab.begin_writing(active)
    return [replace(COMMITS, runs=tuple(commits)), replace(FILES, runs=tuple(ages))]


def _fail_over(lab: MirrorLab, victim: str, heir: str) -> str:
    """A node that had the only copy has to return first."""
    done = lab.attempt(heir, "start")
    if done.code:
        assert f"only {victim} has the last writes" in done.err, f"{done}\n{lab.describe()}"
        lab.boot(victim)
        lab.do(heir, "start")
    return heir
