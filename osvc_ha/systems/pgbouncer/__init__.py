"""PgBouncer in front of a PostgreSQL listener: with transaction pooling, its clients wait during a planned move."""

from osvc_ha.planner.types import Execution, Failover, Follows, PortKeyword, ProgramKeyword, Reporting, Requirements, System

from .client import apply, observe
from .config import KEYWORDS, LOG, parse
from .plan import desired, guard, notes, plan

SYSTEM = System(
    name="pgbouncer",
    follows=Follows.EVERYTHING,
    keywords=KEYWORDS,
    parse=parse,
    observe=observe,
    desired=desired,
    plan=plan,
    apply=apply,
    guard=guard,
    requires=Requirements(programs=(ProgramKeyword("pgbouncer", "pgbouncer", "pgbouncer"),), ports=(PortKeyword("port", "PgBouncer"),)),
    execution=Execution(stops_alone=True, checked_in_node=True),
    reporting=Reporting(notes=notes, logs=lambda config: (config.file(LOG),)),
    failover=Failover(servers=lambda actual: (actual.pid,)),
)
