"""A resource's status as operators see it: with its backups and its certificates. Neither changes up or down, as no restart would help."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from functools import cache
from typing import Any

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.backup_history import AnySystem, with_backups
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.expiry import Certificate, sort_by_end, warn_of_expiry
from osvc_ha.planner.reconcile import Health, judge
from osvc_ha.planner.registry import find_systems, load_part
from osvc_ha.planner.types import Status

PART = "certificates"


def report_health(system: AnySystem, config: Any, cluster: Cluster, actual: Any, host: Host) -> Health:
    """Return the whole status for an observed state."""
    health = with_backups(judge(system, config, cluster, actual), system, config, cluster, actual, host)
    return add_certificates(health, system, config, cluster, host)


def add_certificates(health: Health, system: AnySystem, config: Any, cluster: Cluster, host: Host) -> Health:
    """Add the certificates to a status. That includes undef, whose cause may be an expired one."""
    found = () if health.status is Status.DOWN else list_certificates(system, config, cluster, host)
    if not found:
        return health
    lines = (*health.lines, *warn_of_expiry(found, host.now()))
    facts = (*health.facts, ("certificate valid until", found[0].date))
    return replace(health, lines=lines, facts=facts, certificates=found)


@cache
def has_certificates(system: str) -> bool:
    """Tell whether the system's folder has a ``certificates.py``."""
    return system in find_systems(PART)


def list_certificates(system: AnySystem, config: Any, cluster: Cluster, host: Host) -> tuple[Certificate, ...]:
    """Return the certificates that a resource serves or uses on this node, the one that expires first at the front."""
    found: list[Certificate] = []
    if has_certificates(system.name):
        # The status names such an error itself, for example a node without an address.
        with suppress(HaError):
            found.extend(load_part(system.name, PART).find_certificates(config, cluster, host))
    return sort_by_end(found)
