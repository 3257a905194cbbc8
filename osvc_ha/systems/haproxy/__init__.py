"""One HAProxy on each node, configured from the labels of all services."""

from collections.abc import Sequence

from osvc_ha.host import Host
from osvc_ha.planner.types import Companion, Execution, Failover, Follows, ProgramKeyword, Reporting, Requirements, System

from .client import apply, observe
from .config import KEYWORDS, Config
from .plan import desired, guard, measures, notes, plan


def _make_companions(host: Host) -> Sequence[Companion]:
    """They are imported here, because only a follower needs them."""
    from .client.fast_path import Grants
    from .client.old_workers import OldWorkers

    return Grants(host), OldWorkers(host)


SYSTEM = System(
    name="haproxy",
    follows=Follows.EVERYTHING,
    keywords=KEYWORDS,
    parse=Config.parse,
    observe=observe,
    desired=desired,
    plan=plan,
    apply=apply,
    guard=guard,
    requires=Requirements(
        # `add server` and the checks' `connect addr` are stable from 2.6 on.
        programs=(ProgramKeyword("haproxy", "haproxy", "haproxy", "haproxy", (2, 6), "-v"),)
    ),
    execution=Execution(stops_alone=True, checked_in_node=True),
    reporting=Reporting(notes=notes, measures=measures),
    failover=Failover(companions=_make_companions, servers=lambda actual: (actual.master,) if actual.master else (), takes_over=True),
)
