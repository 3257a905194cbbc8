"""What ``osvc-ha doctor`` checks for DRBD."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import Path

from osvc_ha.agents.sockets import local_name
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.plugins.findings import Finding, fail, ok
from osvc_ha.systems.drbd.client.reading import versions
from osvc_ha.systems.drbd.plan.requirements import judged


def examine(resources: Iterable[Mapping[str, str]], agent: str, host: Host) -> Finding | None:
    """Does this node's kernel have DRBD, in a version that the templates support?"""
    try:
        found, fix = judged(versions(host.read(Path("/proc/drbd")) or "", host), local_name(), agent)
    except (ApplyError, ObserveError) as error:
        return fail(f"a service here uses DRBD, but this node's version cannot be read: {error}", "apt-get install drbd-utils")
    return fail(found, fix) if fix else ok(found)
