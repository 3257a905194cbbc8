"""One HAProxy on each node, configured from the labels of all services."""

from osvc_ha.planner.types import Follows, ProgramKeyword, System

from .client import apply, observe
from .config import KEYWORDS, Config
from .plan import desired, guard, measures, notes, plan

SYSTEM = System(
    "haproxy",
    Follows.EVERYTHING,
    KEYWORDS,
    Config.parse,
    observe,
    desired,
    plan,
    apply,
    guard=guard,
    notes=notes,
    measures=measures,
    stops_alone=True,
    servers=lambda actual: (actual.master,) if actual.master else (),
    takes_over=True,
    # `add server` and the checks' `connect addr` are stable from 2.6 on.
    programs=(ProgramKeyword("haproxy", "haproxy", "haproxy", "haproxy", (2, 6), "-v"),),
)
