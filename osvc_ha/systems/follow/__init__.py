"""The follower, as a resource that OpenSVC keeps alive."""

from __future__ import annotations

from osvc_ha.planner.types import Execution, Follows, Reporting, System

from .client import apply, observe
from .config import KEYWORDS, Config, parse
from .plan import desired, facts, notes, plan
from .state import Actual, Desired

SYSTEM: System[Config, Actual, Desired] = System(
    name="follow",
    follows=Follows.NOTHING,
    keywords=KEYWORDS,
    parse=parse,
    observe=observe,
    desired=desired,
    plan=plan,
    apply=apply,
    execution=Execution(stops_alone=True, local=True, checked_in_node=True),
    reporting=Reporting(notes=notes, facts=facts),
)
