"""A folder follows its service: as a mirror with each write on two nodes, or within seconds as copies or snapshots."""

from osvc_ha.planner.types import Execution, Failover, Follows, ProgramKeyword, Reporting, Requirements, System

from .client import apply, observe
from .config import KEYWORDS, parse
from .plan import desired, facts, notes, plan, risks

SYSTEM = System(
    name="folder",
    follows=Follows.NOTHING,
    keywords=KEYWORDS,
    parse=parse,
    observe=observe,
    desired=desired,
    plan=plan,
    apply=apply,
    requires=Requirements(programs=(ProgramKeyword("rsync", "rsync", "rsync", "rsync", (3, 2)),)),
    execution=Execution(stops_alone=True, checked_in_node=True),
    reporting=Reporting(notes=notes, facts=facts, risks=risks),
    failover=Failover(servers=lambda actual: tuple(actual.senders.values())),
)
