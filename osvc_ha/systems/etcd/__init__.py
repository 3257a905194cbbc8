"""An etcd cluster whose members follow placement, one change at a time, with TLS and snapshots."""

from osvc_ha.planner.types import Execution, Failover, Follows, PortKeyword, ProgramKeyword, Reporting, Requirements, System

from .client import apply, observe
from .config import KEYWORDS, parse
from .plan import desired, facts, group, guard, measures, notes, plan

SYSTEM = System(
    name="etcd",
    follows=Follows.MEMBERSHIP,
    keywords=KEYWORDS,
    parse=parse,
    observe=observe,
    desired=desired,
    plan=plan,
    apply=apply,
    guard=guard,
    requires=Requirements(
        programs=(
            ProgramKeyword("etcd", "etcd", "etcd-server", "etcd", (3, 4)),
            ProgramKeyword("etcdctl", "etcdctl", "etcd-client", option="version"),
        ),
        ports=(PortKeyword("port", "etcd", "password_file"),),
    ),
    execution=Execution(stepwise=True, stops_alone=True, checked_in_node=True),
    reporting=Reporting(notes=notes, facts=facts, measures=measures, group=group),
    failover=Failover(servers=lambda actual: (actual.pid,) if actual.pid else ()),
)
