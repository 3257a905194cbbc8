"""Traefik itself, as a process or for a container, with its certificate from files or by ACME."""

from osvc_ha.planner.types import Follows, ProgramKeyword, System

from .client import apply, observe
from .config import KEYWORDS, parse
from .plan import desired, facts, guard, notes, plan

SYSTEM = System(
    "traefikd",
    Follows.EVERYTHING,
    KEYWORDS,
    parse,
    observe,
    desired,
    plan,
    apply,
    guard=guard,
    notes=notes,
    facts=facts,
    stops_alone=True,
    servers=lambda actual: (actual.pid,) if actual.pid else (),
    programs=(ProgramKeyword("traefik", "traefik", option="version"),),
)
