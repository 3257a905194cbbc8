"""PostgreSQL on one node, on a volume that moves with it."""

from __future__ import annotations

from pathlib import Path

from osvc_ha.planner.types import Execution, Failover, Follows, PortKeyword, Reporting, Requirements, System

from .client import apply, observe, parse_here
from .config import KEYWORDS, Config
from .plan import desired, facts, guard, notes, plan
from .state import Actual, Desired

SYSTEM: System[Config, Actual, Desired] = System(
    name="postgres",
    follows=Follows.NOTHING,
    keywords=KEYWORDS,
    parse=parse_here,
    observe=observe,
    desired=desired,
    plan=plan,
    apply=apply,
    guard=guard,
    requires=Requirements(ports=(PortKeyword("port", "PostgreSQL"),)),
    execution=Execution(stops_alone=True),
    reporting=Reporting(notes=notes, facts=facts, logs=lambda config: (Path(config.log),)),
    failover=Failover(servers=lambda actual: (actual.postmaster,) if actual.postmaster else ()),
)
