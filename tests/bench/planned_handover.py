"""OpenSVC moves the Redis master.

It stops the instance that has the master, which hands over first, and starts it again. On every node one writer reconnects for each
operation, and another keeps its connection. The command is the driver's stop, in a process of its own and without an agent.
"""

from __future__ import annotations

from dataclasses import replace

from stage import Say, Seen, cluster, settle, timed, until_moved, writers

from osvc_ha.lab.load import wait_flowing
from osvc_ha.lab.report import Case

LEAST_RUNS = 20
LOST = Case("planned handover: acknowledged writes lost", "writes", (), 0, 0)
FAILED = Case("planned handover: failed operations of the worst client", "operations", (), 1, 1)
RECONNECTING = Case("planned handover: stall, reconnecting clients", "s", (), 0.35, 0.6)
PERSISTENT = Case("planned handover: stall, persistent clients", "s", (), 0.35, 0.6)
MOVED = Case("planned handover: from the command to the next write, worst client", "s", ())
FIGURES = (LOST, FAILED, RECONNECTING, PERSISTENT, MOVED)


def measure(runs: int, say: Say) -> list[Case]:
    """One handover and one return a run; the group is ready again before the next, since START returns only then."""
    seen: list[Seen] = []
    moved: list[float] = []
    with cluster(say) as lab:
        for number in range(1, runs + 1):
            clients = writers(lab, f"move{number}")
            master = lab.await_master()
            wait_flowing(clients)
            command = timed(lab.stop, master)
            lab.start(master)
            seen.append(settle(lab, clients))
            moved.append(max(until_moved(each, *command) for each in seen[-1].ledgers))
            say(f"run {number}/{runs}: from {master} in {moved[-1]:.3f} s: {seen[-1].words()}")
    return [
        replace(LOST, runs=tuple(each.lost for each in seen)),
        replace(FAILED, runs=tuple(each.failed for each in seen)),
        replace(RECONNECTING, runs=tuple(each.outage(False) for each in seen)),
        replace(PERSISTENT, runs=tuple(each.outage(True) for each in seen)),
        replace(MOVED, runs=tuple(moved)),
    ]
