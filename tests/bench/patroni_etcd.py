"""etcd fails under Patroni.

As above. SIGKILL of the member on the leader's node, for 5 s; and of two members, for a minute. Then they are started again.
"""

from __future__ import annotations

import json
import sys
import time
from functools import partial

from patroni_stage import measured, rows_of, serving
from stage import Say, sleep_until

from osvc_ha.lab.report import Case
from osvc_ha.systems.etcd.client.process import find
from osvc_ha.systems.etcd.config import Config

LEAST_RUNS = 20


def _lose(count, seconds, lab, leader, standby, client):
    nodes = (leader, standby)[:count]
    lab.kill(*(find(Config(directory=str(lab.directory(node) / "etcd")), lab.host) for node in nodes))
    sleep_until(time.time() + seconds)
    lab.finish([lab.driver(node, "etcd", "start") for node in nodes])


FAULTS = {"one member": partial(_lose, 1, 5), "its majority": partial(_lose, 2, 60)}
FIGURES = (
    *(Case(f"Patroni, etcd loses {name}: outage", "s", (), 0.3) for name in FAULTS),
    Case("Patroni, etcd fails: acknowledged commits lost", "writes", (), 0, 0),
)


def measure(runs: int, say: Say) -> list[Case]:
    """In turn."""
    return measured(__file__, FIGURES, say, runs)


if __name__ == "__main__":
    with serving() as nodes:
        found = [[nodes.suffer(*one) for one in FAULTS.items()] for _ in range(int(sys.argv[1]))]
    json.dump(rows_of(found), sys.stdout)
