"""PostgreSQL on several nodes without a shared disk: OpenSVC runs Patroni, and Patroni elects the leader."""

from osvc_ha.planner.types import Follows, PortKeyword, System

from .client import apply, observe, parse_here
from .client.witness import NEIGHBOURS
from .config import KEYWORDS
from .plan import desired, facts, guard, notes, plan
from .plan.status import group, measures

SYSTEM = System(
    "patroni",
    Follows.MEMBERSHIP,
    KEYWORDS,
    parse_here,
    observe,
    desired,
    plan,
    apply,
    needs=("yaml",),
    stepwise=True,
    guard=guard,
    notes=notes,
    facts=facts,
    measures=measures,
    group=group,
    servers=lambda actual: (actual.pid, actual.postmaster),
    takes_over=True,
    # Patroni and PostgreSQL may die together, and each death counts.
    takeover_pause=lambda config: 0.0,
    neighbours=NEIGHBOURS,
    ports=(PortKeyword("port", "PostgreSQL"), PortKeyword("rest_port", "Patroni")),
)
