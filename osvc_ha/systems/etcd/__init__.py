"""An etcd cluster whose members follow placement, one change at a time, with TLS and snapshots."""

from osvc_ha.planner.types import Follows, PortKeyword, ProgramKeyword, System

from .client import apply, observe
from .config import KEYWORDS, parse
from .plan import desired, facts, guard, notes, plan
from .plan.status import group, measures

SYSTEM = System(
    "etcd",
    Follows.MEMBERSHIP,
    KEYWORDS,
    parse,
    observe,
    desired,
    plan,
    apply,
    stepwise=True,
    guard=guard,
    notes=notes,
    facts=facts,
    measures=measures,
    group=group,
    stops_alone=True,
    servers=lambda actual: (actual.pid,) if actual.pid else (),
    programs=(
        ProgramKeyword("etcd", "etcd", "etcd-server", "etcd", (3, 4)),
        ProgramKeyword("etcdctl", "etcdctl", "etcd-client", option="version"),
    ),
    ports=(PortKeyword("port", "etcd", "password_file"),),
)
