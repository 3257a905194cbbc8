"""Names of nodes and services, at Cloudflare or by RFC 2136.

One node writes: the one on which OpenSVC placed the service that has this resource.
"""

from osvc_ha.planner.types import Follows, System

from .client import apply, apply_all, observe
from .config import KEYWORDS, Config
from .plan import desired, facts, guard, notes, plan
from .plan.status import measures

SYSTEM = System(
    "dns",
    Follows.EVERYTHING,
    KEYWORDS,
    Config.parse,
    observe,
    desired,
    plan,
    apply,
    guard,
    notes,
    facts,
    apply_all,
    needs=("cloudflare", "dns", "httpx", "psutil", "tenacity"),
    measures=measures,
)
