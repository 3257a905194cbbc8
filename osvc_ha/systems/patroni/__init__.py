"""PostgreSQL on several nodes without a shared disk: OpenSVC runs Patroni, and Patroni elects the leader."""

from osvc_ha.planner.types import Execution, Failover, Follows, PortKeyword, Reporting, Requirements, System

from .client import apply, observe, parse_here
from .client.members import NEIGHBOURS
from .config import BACKUP_LOG, KEYWORDS
from .plan import desired, facts, guard, notes, plan
from .plan.status import group, measures

SYSTEM = System(
    name="patroni",
    follows=Follows.MEMBERSHIP,
    keywords=KEYWORDS,
    parse=parse_here,
    observe=observe,
    desired=desired,
    plan=plan,
    apply=apply,
    guard=guard,
    requires=Requirements(packages=("yaml",), ports=(PortKeyword("port", "PostgreSQL"), PortKeyword("rest_port", "Patroni"))),
    execution=Execution(stepwise=True, checked_in_node=True),
    reporting=Reporting(notes=notes, facts=facts, measures=measures, group=group, logs=lambda config: (config.file(BACKUP_LOG),)),
    failover=Failover(
        servers=lambda actual: (actual.pid, actual.postmaster),
        takes_over=True,
        # Patroni and PostgreSQL may die together, and each death counts.
        takeover_pause=lambda config: 0.0,
        neighbours=NEIGHBOURS,
    ),
)
