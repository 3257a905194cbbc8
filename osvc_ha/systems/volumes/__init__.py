"""ext4, xfs, Gluster, CephFS and local volumes, mounted where the service runs.

Read ``state/__init__`` first, then ``plan/start`` and ``plan/stop``; ``client/looking`` reads a volume, ``client/mounting`` and
``client/unmounting`` do what their names say. ``client/touch`` and ``client/holders`` are programs of their own, because they may hang.
"""

from __future__ import annotations

from osvc_ha.planner.types import Execution, Follows, Reporting, System

from .client import apply, observe
from .config import KEYWORDS, Config, parse
from .plan import desired, facts, guard, notes, plan
from .state import Actual, Desired

SYSTEM: System[Config, Actual, Desired] = System(
    name="volumes",
    follows=Follows.NOTHING,
    keywords=KEYWORDS,
    parse=parse,
    observe=observe,
    desired=desired,
    plan=plan,
    apply=apply,
    guard=guard,
    execution=Execution(stops_alone=True),
    reporting=Reporting(notes=notes, facts=facts),
)
