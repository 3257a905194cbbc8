"""An application gets its own logins to its stores, reaches them by their usual names, and is restarted or moved when it fails."""

from osvc_ha.planner.types import Execution, Failover, Follows, Reporting, System

from .client import apply, observe
from .config import KEYWORDS, parse
from .plan import desired, facts, guard, notes, plan, risks

SYSTEM = System(
    name="application",
    follows=Follows.NOTHING,
    keywords=KEYWORDS,
    parse=parse,
    observe=observe,
    desired=desired,
    plan=plan,
    apply=apply,
    guard=guard,
    execution=Execution(stepwise=True, stops_alone=True, checked_in_node=True, run_in_node=True),
    reporting=Reporting(notes=notes, facts=facts, risks=risks),
    failover=Failover(servers=lambda actual: (actual.proxy,) if actual.started and actual.proxy else ()),
)
