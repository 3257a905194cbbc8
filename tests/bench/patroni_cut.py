"""The leader of Patroni is cut off, without node_silence.

As above, with both writers. The baseline is a second cluster at the same time, without the followers of its service and with Patroni's own
times (ttl 30, loop_wait 10, retry_timeout 10). Most of the difference is the template's shorter ttl.
"""

from __future__ import annotations

import json
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from patroni_stage import cut_leader, measured, rows_of, serving
from stage import Say

from osvc_ha.lab.report import Case

LEAST_RUNS = 20
WAYS = {"template": {}, "Patroni alone": {"followed": False, "ttl": 30, "loop_wait": 10, "retry_timeout": 10}}
FIGURES = (
    Case("Patroni, the leader is cut off for its ttl: outage, against Patroni alone", "s", (), 1.0),
    Case("Patroni, the leader is cut off for its ttl: acknowledged commits lost", "writes", (), 0, 0),
)


def measure(runs: int, say: Say) -> list[Case]:
    """Both clusters wait most of the time."""
    with ThreadPoolExecutor() as pool:
        ours, alone = pool.map(lambda way: measured(__file__, FIGURES, say, runs, way), WAYS)
    return [replace(ours[0], baseline=alone[0].runs), ours[1]] if ours else []


if __name__ == "__main__":
    with serving(**WAYS[sys.argv[2]]) as nodes:
        found = [[nodes.suffer(sys.argv[2], cut_leader, beside=True)] for _ in range(int(sys.argv[1]))]
    json.dump(rows_of(found), sys.stdout)
