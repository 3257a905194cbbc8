"""What the status shows beside the steps: warnings and facts. Pure."""

from __future__ import annotations

from typing import Tuple

from osvc_ha.planner.measures import Measure, Measures
from osvc_ha.planner.types import Facts
from osvc_ha.systems.dns.state import Actual
from osvc_ha.systems.dns.state.wanted import Desired

from .follow import outlook


def notes(actual: Actual, desired: Desired) -> Tuple[str, ...]:
    """Warnings for the operator. A node that does not write has none."""
    if desired.aside and actual.holds:
        return (desired.aside,)
    if actual.listing is None:
        return ()
    return (*desired.problems, *outlook(actual, desired).notes, *actual.listing.notes)


def facts(actual: Actual, desired: Desired) -> Facts:
    """Where the zone is, and how many of its records belong to this cluster."""
    if actual.listing is None:
        return ()
    config, listing = desired.config, actual.listing
    names = {record.name for record in listing.ours}
    where = config.server or config.provider
    return (("zone", f"{config.zone} at {where}"), ("records", f"{len(listing.ours)} owned by this cluster, for {len(names)} names"))


def measures(actual: Actual, desired: Desired) -> Measures:
    """Only Cloudflare has a budget."""
    return () if actual.calls_left is None else (Measure("dns_calls_left", actual.calls_left),)
