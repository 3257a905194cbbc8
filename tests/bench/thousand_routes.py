"""A thousand HTTP services.

Each has a rule of two names, and runs on 2 of 10 nodes. *Plan and render* begins with labels that were never read before. *In force* is
from the rename of the file until a real Traefik answers by a rule that is new in it.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace

import yaml
from stage import Say, sleep_until

from osvc_ha.admin.drill.ledger import Outcome
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.lab.http_client import Visitor
from osvc_ha.lab.http_lab import HttpLab
from osvc_ha.lab.http_programs import DOMAIN, why_no_traefik
from osvc_ha.lab.processes import Run, reserve, wait_until
from osvc_ha.lab.report import Case
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.types import Verb
from osvc_ha.systems.traefik import SYSTEM

LEAST_RUNS = 10
FIGURES = (
    Case("1,000 HTTP services x 10 nodes: plan and render", "s", (), 0.3),
    Case("1,000 HTTP services x 10 nodes: in force", "s", (), 0.6),
    Case("1,000 HTTP services x 10 nodes: writes when nothing has changed", "writes", (), 0, 0),
)


def measure(runs: int, say: Say) -> list[Case]:
    """One Traefik; the other nodes are addresses at which nobody listens."""
    if why_no_traefik():
        say(f"{why_no_traefik()}: not measured")
        return []
    rows = []
    with Run("osvc_ha-bench-") as run, reserve(addresses=10) as reserved:
        lab = HttpLab(run, reserved)
        for system in ("traefikd", "traefik"):
            lab.finish([lab.driver("n1", system, "start")])
        for number in range(1, runs + 1):
            rows.append(_run(lab, number))
            say(f"run {number}/{runs}: planned in {rows[-1][0]:.3f} s, in force after {rows[-1][1]:.3f} s")
            sleep_until(time.time() + 1.0)
    return [replace(case, runs=values) for case, values in zip(FIGURES, zip(*rows))]


def _run(lab: HttpLab, turn: int) -> tuple[float, float, int]:
    config = SYSTEM.parse(yaml.safe_load((lab.directory("n1") / "settings.yaml").read_text())["traefik"])
    nodes = {name: Node(name, True, labels={"osvc_ha_address": address}) for name, address in lab.addresses.items()}
    services = (_service(f"s{number}", turn, lab.nodes, (lab.nodes * 2)[number % 10 :][:2]) for number in range(1000))
    cluster = Cluster("bench", "bench", "n1", nodes, {one.path: one for one in (*services, _service(f"new{turn}", turn, lab.nodes, ()))})
    visitor = Visitor(lab.addresses["n1"], lab.write_port, f"new{turn}.{DOMAIN}", str(lab.certificate))
    actual = SYSTEM.observe(config, cluster, lab.host)
    began = time.perf_counter()
    (step,) = SYSTEM.plan(actual, SYSTEM.desired(config, cluster, Verb.FOLLOW))
    planned = time.perf_counter() - began
    SYSTEM.apply(config, step, lab.host)
    loaded = wait_until("the new rule", lambda: visitor.operate(0).outcome is Outcome.UNAVAILABLE)
    return planned, loaded, len(reconcile(SYSTEM, config, cluster, Verb.FOLLOW, lab.host).steps)


def _service(name: str, turn: int, scope: tuple[str, ...], up: Sequence[str]) -> Object:
    labels = (
        "traefik.enable=true",
        f"traefik.http.routers.{name}.rule=Host(`{name}.{DOMAIN}`) || Host(`{name}.{{nodename}}.{DOMAIN}`)",
        f"traefik.http.services.{name}.loadbalancer.server.port={3000 + turn}",
    )
    config = {"container#1": {"type": "docker", "run_args": " ".join(f'-l "{label}"' for label in labels)}}
    return Object(f"prod/svc/{name}", scope, {node: Instance(node, "up" if node in up else "down") for node in scope}, config=config)
