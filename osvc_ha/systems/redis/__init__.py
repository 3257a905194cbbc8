"""Members of a Sentinel group; hands the master over before it stops."""

from __future__ import annotations

from collections.abc import Sequence

from osvc_ha.host import Host
from osvc_ha.planner.types import Companion, Execution, Failover, Follows, PortKeyword, ProgramKeyword, Reporting, Requirements, System

from .client import apply, observe
from .client.folders import list_logs
from .client.witness import NEIGHBOURS
from .config import KEYWORDS, Config, parse
from .plan import desired, facts, guard, notes, plan
from .plan.status import group, measures
from .state import Actual, Desired, servers


def _make_companions(host: Host) -> Sequence[Companion]:
    """They are imported here, because only a follower needs them."""
    from .client.cut_off import CutOffMasters
    from .client.old_master import OldMasters

    return OldMasters(host), CutOffMasters(host)


SYSTEM: System[Config, Actual, Desired] = System(
    name="redis",
    follows=Follows.MEMBERSHIP,
    keywords=KEYWORDS,
    parse=parse,
    observe=observe,
    desired=desired,
    plan=plan,
    apply=apply,
    guard=guard,
    requires=Requirements(
        # Sentinel takes host names, ACL users and resolve-hostnames from 6.2 on. Valkey began as 7.2.
        programs=(
            ProgramKeyword("redis_server", "redis-server", "redis-server", "redis", (6, 2)),
            ProgramKeyword("redis_sentinel", "redis-sentinel", "redis-sentinel", "sentinel", (6, 2)),
        ),
        ports=(PortKeyword("port", "redis-server", "password_file"), PortKeyword("sentinel_port", "Sentinel", "sentinel_password_file")),
    ),
    execution=Execution(checked_in_node=True),
    reporting=Reporting(notes=notes, facts=facts, measures=measures, group=group, logs=list_logs),
    failover=Failover(
        companions=_make_companions,
        servers=servers,
        takes_over=True,
        takeover_pause=lambda config: config.failover_timeout / 1000,
        neighbours=NEIGHBOURS,
    ),
)
