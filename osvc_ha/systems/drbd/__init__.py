"""Primary where OpenSVC runs the service, and only with good data and a majority.

Read ``state/__init__`` (what is known of a resource), ``plan/start`` and ``plan/promote`` (when this node may write), then ``client/steps``
(how it is done). The ``__init__`` of each folder says what its other files are for; that of ``plan`` also why it is safe.
"""

from __future__ import annotations

from osvc_ha.planner.types import Execution, Follows, Reporting, System

from .client import apply, observe
from .config import KEYWORDS, Config, parse
from .plan import desired, facts, guard, notes, plan, risks
from .state import Actual, Desired

SYSTEM: System[Config, Actual, Desired] = System(
    name="drbd",
    follows=Follows.NOTHING,
    keywords=KEYWORDS,
    parse=parse,
    observe=observe,
    desired=desired,
    plan=plan,
    apply=apply,
    guard=guard,
    execution=Execution(stops_alone=True),
    reporting=Reporting(notes=notes, facts=facts, risks=risks),
)
