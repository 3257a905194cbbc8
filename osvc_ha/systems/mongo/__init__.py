"""Members, votes and priorities of a replica set; a primary steps down before it stops."""

from __future__ import annotations

from osvc_ha.planner.types import Execution, Failover, Follows, PortKeyword, ProgramKeyword, Reporting, Requirements, System

from .client import apply, observe
from .client.witness import NEIGHBOURS
from .config import KEYWORDS, Config, parse
from .plan import desired, facts, guard, notes, plan
from .plan.status import group, measures
from .state import Actual, Desired

SYSTEM: System[Config, Actual, Desired] = System(
    name="mongo",
    follows=Follows.MEMBERSHIP,
    keywords=KEYWORDS,
    parse=parse,
    observe=observe,
    desired=desired,
    plan=plan,
    apply=apply,
    guard=guard,
    requires=Requirements(
        packages=("pymongo", "bson", "dns"),
        programs=(ProgramKeyword("mongod", "mongod"),),
        ports=(PortKeyword("port", "mongod", "keyfile, username and password_file"),),
    ),
    execution=Execution(checked_in_node=True),
    reporting=Reporting(notes=notes, facts=facts, measures=measures, group=group),
    failover=Failover(neighbours=NEIGHBOURS, servers=lambda actual: (actual.pid,) if actual.pid else (), takes_over=True),
)
