"""PostgreSQL from an image, against the same PostgreSQL from packages.

The nodes and the writer are those of the faults of Patroni. For the image, each node has a Docker engine of its own, and etcd has logins.
The two ways run one after the other. The commits are pgbench's `simple-update` with four clients, for five seconds a run.
"""

from __future__ import annotations

import contextlib
import json
import re
import statistics
import sys
from dataclasses import replace

from patroni_faults import CUT, FAULTS, KILL, MOVE
from patroni_stage import WritersOnly, cut_leader, measured, serving
from stage import Say

from osvc_ha.lab.report import Case
from osvc_ha.systems.patroni.client.process import postmaster
from osvc_ha.systems.patroni.config import Config
from tests.support.nodes.private_engine import running_engines, why_no_engine

LEAST_RUNS = 3
NAMES = (MOVE, KILL, "both are killed", CUT)
FACTOR = 1.3
COMPARED = (
    *(Case(f"Patroni in an image, {name}: outage", "s", ()) for name in NAMES),
    Case("Patroni in an image: time for a commit", "ms", (), round(1 / 0.9, 2)),
)
BEYOND = Case(f"Patroni in an image: the most by which a median outage exceeds {FACTOR} x that from packages", "s", (), 0.5)
LOST = Case("Patroni in an image: acknowledged commits lost", "writes", (), 0, 0)
FIGURES = (*COMPARED, BEYOND, LOST)


class InImage(WritersOnly):
    @contextlib.contextmanager
    def opened(self):
        with super().opened(), running_engines(self, lambda engine: engine.make_postgres("postgres:lab")) as (engines, image):
            for node, engine in engines.items():
                self.give("patroni", node, image=image, engine=engine.program)
            self.require_logins()
            yield

    def postmaster(self, node):
        """The pid in postmaster.pid is the container's."""
        return postmaster(Config(directory=str(self.directory(node) / "pg"), image="any"), self.host)

    def _reap(self, ended):
        """The container's first process does that."""


def measure(runs: int, say: Say) -> list[Case]:
    """The packages are the baseline."""
    if why := why_no_engine():
        say(f"{why}: not measured")
        return []
    packages, image = (measured(__file__, (*COMPARED, LOST), say, runs, way) for way in ("packages", "image"))
    if not image:
        return []
    cases = [replace(ours, baseline=theirs.runs) for ours, theirs in zip(image[:-1], packages)]
    beyond = max(statistics.median(case.runs) - FACTOR * statistics.median(case.baseline) for case in cases[: len(NAMES)])
    return [*cases, replace(BEYOND, runs=(max(0.0, beyond),)), image[-1]]


def _run(lab):
    outages, lost = zip(*(lab.suffer(name, FAULTS[name][0], FAULTS[name][0] is cut_leader) for name in NAMES))
    login = f"PGPASSWORD={lab.password_file.read_text()}", "pgbench", "-Upostgres", f"-h{lab.addresses[lab.await_master()]}"
    server = *login, f"-p{lab.ports['postgres']}"
    lab.as_postgres(*server, "-iq")
    report = lab.as_postgres(*server, "-bsimple-update", "-c4", "-T5")
    return [*outages, 1000 / float(re.search(r"tps = ([\d.]+)", report)[1]), sum(lost)]


if __name__ == "__main__":
    with serving(kind=InImage if sys.argv[2] == "image" else WritersOnly, node_silence=4) as nodes:
        found = [_run(nodes) for _ in range(int(sys.argv[1]))]
    json.dump(list(zip(*found)), sys.stdout)
