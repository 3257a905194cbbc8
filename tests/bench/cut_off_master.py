"""The Redis master loses its network, and gets it back.

Nodes are network namespaces on one bridge. The port of the master's node is down for 5 s; the writers are those of the two other nodes.
"""

from __future__ import annotations

import json
import sys
import time
from dataclasses import replace

from stage import DOWN_AFTER, SETTLE_SECONDS, Say, Seen, make_ready, outages_over, settle, sleep_until, writers

from osvc_ha.lab.load import wait_flowing
from osvc_ha.lab.processes import Run, wait_until
from osvc_ha.lab.report import Case
from tests.support.nodes.cable_lab import CableLab, apart, why_not

LEAST_RUNS = 10
CUT_SECONDS = DOWN_AFTER / 1000 + 4.0
OUTAGE_SECONDS = 0.5
MOST = DOWN_AFTER / 1000 + 2.0

LOST = Case("master cut off: acknowledged writes lost outside the minority", "writes", (), 0, 0)
OUTAGES = Case("master cut off: outages over 0.5 s of the worst client outside", "outages", (), 1, 1)
OUTAGE = Case("master cut off: outage of the worst client outside", "s", (), MOST, MOST)
FIGURES = (LOST, OUTAGES, OUTAGE)


def measure(runs: int, say: Say) -> list[Case]:
    """Start ourselves in a namespace, and read what it measured."""
    if why_not():
        say(f"{why_not()}: not measured")
        return []
    figures = apart(__file__, [str(runs)], say)
    return [replace(case, runs=tuple(row[number] for row in figures)) for number, case in enumerate(FIGURES)]


def main(argv: list[str]) -> int:
    """The runs, in the namespace: rows of the figures as JSON."""
    runs = int(argv[0])
    rows = []
    with Run("osvc_ha-bench-") as run:
        lab = CableLab(run, redis={"down_after": str(DOWN_AFTER)})
        lab.bring_up()
        for number in range(1, runs + 1):
            seen = _cut_off(lab, f"cut{number}")
            rows.append([seen.lost, max(outages_over(each, OUTAGE_SECONDS) for each in seen.ledgers), seen.outage()])
            print(f"run {number}/{runs}: {rows[-1][1]} outages; {seen.words()}", file=sys.stderr, flush=True)
    json.dump(rows, sys.stdout)
    return 0


def _cut_off(lab: CableLab, tag: str) -> Seen:
    master = lab.await_master()
    clients = writers(lab, tag, without=master)
    wait_flowing(clients)
    lab.cut(master)
    try:
        sleep_until(time.time() + CUT_SECONDS)
    finally:
        lab.heal(master)
    wait_until(f"{master} to follow the new master", lambda: lab.role(master) == "slave", SETTLE_SECONDS)
    seen = settle(lab, clients)
    make_ready(lab, master)
    return seen


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
