"""A machine stalls for a moment, again and again.

Everything that runs on one node, its followers too, gets SIGSTOP, and its packets are lost, since a stalled machine answers nothing. After
up to 1.9 s both end (on a busy machine that takes a moment), and soon it is another node's turn, or the same one's. A run is a minute of
this, with the defaults of the keywords: `--runs 60` is an hour. A *switch* is a new config epoch of the Sentinels. Nobody had died, so none
was needed.
"""

from __future__ import annotations

import contextlib
import json
import os
import random
import signal
import sys
import time
from collections.abc import Iterator
from dataclasses import replace

from stage import TEMPLATES, Say, Seen, settle, sleep_until, writers

from osvc_ha.lab.client import Wire
from osvc_ha.lab.load import wait_flowing
from osvc_ha.lab.process import residents
from osvc_ha.lab.processes import Run
from osvc_ha.lab.redis_lab import GROUP, Lab
from osvc_ha.lab.report import Case
from tests.support.nodes.cable_lab import CableLab, apart, why_not

LEAST_RUNS = 2
RUN_SECONDS = 60.0
LONGEST = 2.0
# Seconds that it may take to begin and to end one.
MARGIN = 0.1
# Seconds between two stalls.
PAUSES = (0.2, 3.0)
RATE = 20.0
LAST_LINES = 40
SWITCHES = Case("a minute of stalls of up to 2 s: switches", "switches", (), 0, 0)
LOST = Case("a minute of stalls of up to 2 s: acknowledged writes lost", "writes", (), 0, 0)
FIGURES = (SWITCHES, LOST)


def measure(runs: int, say: Say) -> list[Case]:
    """Start ourselves in a namespace, and read what it measured. The stalls are others each time, unless STALLS_SEED is set."""
    if why_not():
        say(f"{why_not()}: not measured")
        return []
    rows = apart(__file__, [str(runs), os.environ.get("STALLS_SEED", str(random.randrange(10**6)))], say)
    return [replace(case, runs=tuple(row[number] for row in rows)) for number, case in enumerate(FIGURES)]


def main(argv: list[str]) -> int:
    """The runs, in the namespace: rows of the figures as JSON."""
    runs, seed = map(int, argv)
    chance, rows = random.Random(seed), []
    print(f"STALLS_SEED={seed}", file=sys.stderr, flush=True)
    with Run("osvc_ha-bench-") as run:
        lab = CableLab(run, **TEMPLATES)
        lab.bring_up()
        for node in lab.nodes:
            lab.start_member_watch(node)
        for number in range(1, runs + 1):
            before = _epoch(lab)
            seen, longest = _minute(lab, f"stalls{number}", chance)
            switches = _epoch(lab) - before
            rows.append([switches, seen.lost])
            words = f"run {number}/{runs}: longest stall {longest:.2f} s, {switches} switches; {seen.words()}"
            print(words, *(_why(lab) if switches else ()), sep="\n", file=sys.stderr, flush=True)
    json.dump(rows, sys.stdout)
    return 0


def _why(lab: CableLab) -> Iterator[str]:
    """What the followers and the Sentinels said last."""
    logs = [*lab.run.directory.glob("*-watch-redis.log"), *lab.run.directory.glob("*/redis/sentinel/*.log")]
    for log in logs:
        yield from (f"{log.relative_to(lab.run.directory)}: {line}" for line in log.read_text(errors="replace").splitlines()[-LAST_LINES:])


def _minute(lab: CableLab, tag: str, chance: random.Random) -> tuple[Seen, float]:
    """What the clients saw, and the longest stall: on a busy machine one may take longer than it was meant to."""
    clients = writers(lab, tag, RATE)
    wait_flowing(clients)
    end, longest = time.time() + RUN_SECONDS, 0.0
    while time.time() < end:
        longest = max(longest, _stall(lab, chance.choice(lab.nodes), chance.uniform(0.0, LONGEST - MARGIN)))
        sleep_until(time.time() + chance.uniform(*PAUSES))
    return settle(lab, clients), longest


def _stall(lab: CableLab, node: str, seconds: float) -> float:
    """How long it took. The processes of the node have its directory in common."""
    found = residents(lab.directory(node))
    began = time.time()
    try:
        _signal(found, signal.SIGSTOP)
        lab.freeze(node)
        sleep_until(began + seconds)
    finally:
        lab.thaw(node)
        _signal(found, signal.SIGCONT)
    return time.time() - began


def _signal(pids: list[int], number: signal.Signals) -> None:
    for pid in pids:
        # A child of a follower may have ended.
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


def _epoch(lab: Lab) -> int:
    """The highest config epoch: each failover has a higher one."""
    return max(_epoch_of(lab, node) for node in lab.nodes)


def _epoch_of(lab: Lab, node: str) -> int:
    wire = Wire(lab.addresses[node], lab.sentinel_port, 5.0)
    try:
        answer = wire.ask([("SENTINEL", "MASTER", GROUP)])[0]
    finally:
        wire.close()
    fields = answer if isinstance(answer, list) else []
    return int(str(dict(zip(fields[::2], fields[1::2]))["config-epoch"]))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
