"""The way to HTTP services on other nodes, in a file for the Traefik of each node."""

from osvc_ha.planner.types import Execution, Follows, Reporting, System

from .client import apply, observe
from .config import KEYWORDS, Config
from .plan import desired, facts, guard, notes, plan

SYSTEM = System(
    name="traefik",
    follows=Follows.EVERYTHING,
    keywords=KEYWORDS,
    parse=Config.parse,
    observe=observe,
    desired=desired,
    plan=plan,
    apply=apply,
    guard=guard,
    execution=Execution(stops_alone=True, checked_in_node=True),
    reporting=Reporting(notes=notes, facts=facts),
)
