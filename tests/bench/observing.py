"""What drills, metrics and logs cost.

*A known gap*: a Redis master gets SIGSTOP for 0.3 s, under a drill's clients with `--rate 5000`, which connect to it directly. The gap
ends when Redis runs a `TIME` that has waited for it, by its own clock: after SIGCONT it needs a moment, which is a row of its own.
*Metrics and logs*: what the follower's loop spends on them, with one line in JSON, as a share of its reconcile of a Redis group that has
nothing to do. The page is rendered in another thread, when it is read.
"""

from __future__ import annotations

import logging
import os
import signal
import time
from dataclasses import replace

import redis
import yaml
from stage import Say

from osvc_ha.admin.drill.course import Traffic
from osvc_ha.admin.drill.ledger import Ledger
from osvc_ha.admin.drill.loads import Load
from osvc_ha.lab.processes import Run, reserve, wait_until
from osvc_ha.lab.redis_lab import Lab
from osvc_ha.lab.report import Case
from osvc_ha.node.follower.log_lines import Fields
from osvc_ha.node.follower.loop import Followed
from osvc_ha.node.follower.metrics import Meter
from osvc_ha.planner.reconcile import judge, reconcile
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.terminal.options import Source
from osvc_ha.systems.redis import SYSTEM
from osvc_ha.systems.redis.drill import DRILL

LEAST_RUNS = 20
GAP = Case("a drill's client: what it adds to a known gap", "ms", (), 1.0)
SHARE = Case("metrics and logs: share of a reconcile", "%", (), 3.0)
WAKING = Case("Redis alone: from SIGCONT until it runs a command", "ms", ())
FIGURES = (GAP, WAKING, SHARE)


def measure(runs: int, say: Say) -> list[Case]:
    """On one group."""
    with Run() as run, reserve() as reserved:
        lab = Lab(run, reserved)
        lab.start(*lab.nodes)
        one = Followed(SYSTEM, SYSTEM.parse(yaml.safe_load((lab.directory("n1") / "settings.yaml").read_text())["redis"]))
        added, waking = zip(*(_gap(lab, one) for _ in range(runs)))
        shares = tuple(_share(lab, one) for _ in range(runs))
    return [replace(case, runs=values) for case, values in zip(FIGURES, (added, waking, shares))]


def _gap(lab: Lab, one: Followed) -> tuple[float, float]:
    master = lab.await_master()
    pid = lab.server(master).pid
    load = Load("", "", lambda seconds: DRILL.store(one.config, lab.addresses[master], lab.redis_port, seconds, lab.host))
    clock = redis.Connection(host=lab.addresses[master], port=lab.redis_port)
    clock.connect()
    with Traffic(load, 5000) as traffic:
        wait_until("the clients", lambda: len(traffic.writes) > 100)
        stopped = time.monotonic()
        os.kill(pid, signal.SIGSTOP)
        time.sleep(0.15)
        clock.send_command("TIME")
        time.sleep(0.15)
        continued, ahead = time.monotonic(), time.time() - time.monotonic()
        os.kill(pid, signal.SIGCONT)
        wait_until("the clients", lambda: traffic.flows(continued))
    seconds, micros = map(int, clock.read_response())
    clock.disconnect()
    served = seconds + micros / 1e6 - ahead
    return 1000 * abs(Ledger.of("writer", traffic.writes).outage - (served - stopped)), 1000 * (served - continued)


def _share(lab: Lab, one: Followed) -> float:
    source, meter, fields = Source(lab.snapshot, "n1", lab.host), Meter(lab.path, 0, lab.run.directory, lab.host), Fields(lab.path)
    whole = own = 0.0
    for _ in range(20):
        began, cluster = time.monotonic(), source.read()
        actual = reconcile(SYSTEM, one.config, cluster, Verb.FOLLOW, lab.host).actual
        health, between = judge(SYSTEM, one.config, cluster, actual), time.monotonic()
        fields.wrap_reader(lambda cluster=cluster: cluster)()
        meter.look(one, cluster, actual, began)
        meter.count("redis", between - began, False, health)
        fields.format(logging.makeLogRecord({"msg": "redis: ok again"}))
        whole, own = whole + between - began, own + time.monotonic() - between
    return 100 * own / whole
