"""STOP: this node gives up the role of Primary, and nothing else. Pure."""

from __future__ import annotations

from osvc_ha.planner.types import Plan, Step
from osvc_ha.systems.drbd.config import GUARD
from osvc_ha.systems.drbd.state import Actual, Desired
from osvc_ha.systems.drbd.state.rendering import is_anothers


def plan_stop(actual: Actual, desired: Desired) -> Plan:
    """Demote. The resource stays up and connected, because the next start on the other node needs an UpToDate Secondary here."""
    resource = actual.resource
    if desired.config.mode == GUARD or not desired.config.secondary_on_stop or resource is None or not resource.primary:
        return ()
    if is_anothers(actual.file, desired.config):
        return ()
    why = f"OpenSVC stops {desired.config.path} on {actual.local}, so {resource.name} becomes Secondary there and stays connected"
    return (Step("demote", resource.name, why, (("minors", " ".join(str(volume.minor) for volume in resource.volumes)),)),)
