"""The audit of a large cluster.

A snapshot has 20 nodes, an ingress, a Redis, and 2,000 services from the template app.conf, each with three nodes and a binding. Every
tenth writes to a local folder. Whole processes, in turn with `osvc-ha status` on the same snapshot.
"""

from __future__ import annotations

import json
import subprocess
import sys
import tempfile
import time
from dataclasses import replace
from pathlib import Path

from stage import Say

from osvc_ha.admin.audit.knowledge import FIELD, from_configs
from osvc_ha.agents.om import sections_in
from osvc_ha.cluster.snapshot import snapshot_of
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.lab.report import Case
from osvc_ha.planner.errors import ApplyError

LEAST_RUNS = 3
TEMPLATES = Path(__file__).resolve().parents[2] / "service_templates" / "3"
NODES = tuple(f"n{number}" for number in range(1, 21))
AUDIT = Case("audit of 2,000 services on 20 nodes, against osvc-ha status", "s", (), 2.0)
FIGURES = (AUDIT,)


def measure(runs: int, say: Say) -> list[Case]:
    """Each audit has to find the 200 folders."""
    with tempfile.NamedTemporaryFile("w") as file:
        cluster = _cluster()
        print(json.dumps({**snapshot_of(cluster), FIELD: from_configs(cluster).document()}), file=file, flush=True)
        ours, theirs = zip(*((_seconds("audit", file.name, "200 of 2002"), _seconds("status", file.name, "app1999")) for _ in range(runs)))
    return [replace(AUDIT, runs=ours, baseline=theirs)]


def _cluster() -> Cluster:
    ingress, redis, app = (sections_in((TEMPLATES / f"{name}.conf").read_text(), name) for name in ("l4-ingress", "redis", "app"))
    services = [
        Object(f"prod/svc/{name}", scope, {node: Instance(node, "up") for node in scope}, "flex", "ha", config)
        for name, scope, config in (("ingress", NODES, ingress), ("redis", NODES[:3], redis))
    ]
    for number in range(2000):
        scope, mounts = (NODES * 2)[number % 20 :][:3], "" if number % 10 else "/srv/up:/up"
        env = {**app["env"], "image": "shop:1", "port": str(7000 + number), "osvc.bind.redis": "redis", "container_mounts": mounts}
        instances = {node: Instance(node, "up" if node == scope[0] else "down") for node in scope}
        services.append(Object(f"prod/svc/app{number}", scope, instances, "failover", "ha", {**app, "env": env}))
    nodes = {name: Node(name, True, labels={"osvc_ha_address": f"127.0.9.{name[1:]}"}) for name in NODES}
    return Cluster("bench", "bench", "n1", nodes, {service.path: service for service in services}, "3", True)


def _seconds(command: str, snapshot: str, expected: str) -> float:
    began = time.perf_counter()
    done = subprocess.run(
        [sys.executable, "-m", "osvc_ha.cli", command, "--snapshot", snapshot], capture_output=True, text=True, check=False
    )
    if expected not in done.stdout:
        raise ApplyError(f"osvc-ha {command} has not printed `{expected}`: {done.stderr or done.stdout[-200:]}")
    return time.perf_counter() - began
