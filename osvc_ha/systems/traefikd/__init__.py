"""Traefik itself, as a process or for a container, with its certificate from files or by ACME."""

from osvc_ha.planner.types import Execution, Failover, Follows, ProgramKeyword, Reporting, Requirements, System

from .client import apply, observe
from .config import KEYWORDS, parse
from .plan import desired, facts, guard, notes, plan
from .state import LOG

SYSTEM = System(
    name="traefikd",
    follows=Follows.EVERYTHING,
    keywords=KEYWORDS,
    parse=parse,
    observe=observe,
    desired=desired,
    plan=plan,
    apply=apply,
    guard=guard,
    requires=Requirements(programs=(ProgramKeyword("traefik", "traefik", option="version"),)),
    execution=Execution(stops_alone=True, checked_in_node=True),
    reporting=Reporting(notes=notes, facts=facts, logs=lambda config: (config.file(LOG),)),
    failover=Failover(servers=lambda actual: (actual.pid,) if actual.pid else ()),
)
