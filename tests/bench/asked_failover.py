"""A person asks a Sentinel for a failover.

With `SENTINEL FAILOVER`, while the Redis master takes writes, and with the time limits of the service templates. The follower of the
master's node pauses its writes, and finishes the switch. *Nobody holds the old master*: a quarter as often, before the followers of the
Redis service were started.
"""

from __future__ import annotations

from dataclasses import replace

from stage import TEMPLATES, Say, Seen, cluster, make_ready, settle, writers

from osvc_ha.lab.client import Wire
from osvc_ha.lab.load import wait_flowing
from osvc_ha.lab.processes import wait_until
from osvc_ha.lab.redis_lab import GROUP, Lab
from osvc_ha.lab.report import Case

LEAST_RUNS = 20
READY_SECONDS = 60.0
LOST = Case("failover by hand: acknowledged writes lost", "writes", (), 0, 0)
OUTAGE = Case("failover by hand: outage of the worst client", "s", (), 0.5, 0.5)
LOST_ALONE = Case("failover by hand, nobody holds the old master: acknowledged writes lost", "writes", ())
OUTAGE_ALONE = Case("failover by hand, nobody holds the old master: outage of the worst client", "s", ())
FIGURES = (LOST, OUTAGE, LOST_ALONE, OUTAGE_ALONE)


def measure(runs: int, say: Say) -> list[Case]:
    """First without the followers of the Redis service, then with them."""
    with cluster(say, **TEMPLATES) as lab:
        alone = [_asked(lab, f"alone{number}", say) for number in range(1, max(1, runs // 4) + 1)]
        for node in lab.nodes:
            lab.start_member_watch(node)
        wait_until("the followers listen", lambda: all(_listeners(lab, node) == 2 * len(lab.nodes) for node in lab.nodes), READY_SECONDS)
        held = [_asked(lab, f"held{number}", say) for number in range(1, runs + 1)]
    return [
        replace(LOST, runs=tuple(each.lost for each in held)),
        replace(OUTAGE, runs=tuple(each.outage() for each in held)),
        replace(LOST_ALONE, runs=tuple(each.lost for each in alone)),
        replace(OUTAGE_ALONE, runs=tuple(each.outage() for each in alone)),
    ]


def _asked(lab: Lab, tag: str, say: Say) -> Seen:
    master = lab.await_master()
    clients = writers(lab, tag)
    wait_flowing(clients)
    other = next(node for node in lab.nodes if node != master)
    wait_until("a Sentinel that fails over", lambda: _ask(lab, other, "SENTINEL", "FAILOVER", GROUP) == "OK", READY_SECONDS, every=0.1)
    lab.await_master(other_than=master)
    seen = settle(lab, clients)
    make_ready(lab, master)
    say(f"{tag}: from {master}: {seen.words()}")
    return seen


def _listeners(lab: Lab, node: str) -> int:
    """How many clients hear the events of this node's Sentinel: the followers of all ingresses, and those of the instances."""
    return str(_ask(lab, node, "CLIENT", "LIST", "TYPE", "pubsub")).count(" sub=")


def _ask(lab: Lab, node: str, *command: str) -> object:
    wire = Wire(lab.addresses[node], lab.sentinel_port, 1.0)
    try:
        return wire.ask([command])[0]
    finally:
        wire.close()
