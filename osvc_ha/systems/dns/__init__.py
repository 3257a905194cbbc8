"""Names of nodes and services, at Cloudflare or by RFC 2136.

One node writes: the one on which OpenSVC placed the service that has this resource.
"""

from osvc_ha.planner.types import Execution, Follows, Reporting, Requirements, System

from .client import apply, apply_all, observe
from .config import KEYWORDS, Config
from .plan import desired, facts, guard, measures, notes, plan, risks

SYSTEM = System(
    name="dns",
    follows=Follows.EVERYTHING,
    keywords=KEYWORDS,
    parse=Config.parse,
    observe=observe,
    desired=desired,
    plan=plan,
    apply=apply,
    guard=guard,
    requires=Requirements(packages=("cloudflare", "dns", "httpx", "tenacity")),
    execution=Execution(apply_all=apply_all),
    reporting=Reporting(notes=notes, facts=facts, measures=measures, risks=risks),
)
