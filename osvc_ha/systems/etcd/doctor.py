"""What ``osvc-ha doctor`` checks for etcd: its version does not stand in the way of the next one."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from contextlib import suppress

from osvc_ha.host import Host
from osvc_ha.machine.etcd_api import server_environment
from osvc_ha.planner.errors import ApplyError
from osvc_ha.plugins.findings import Finding, ok

FIXED = (3, 5, 24)


def examine(resources: Iterable[Mapping[str, str]], agent: str, host: Host) -> Finding | None:
    """Every member but the first has joined as a learner. Older versions do not store its promotion where 3.6 looks for it."""
    for program in {resource.get("etcd", "etcd") for resource in resources}:
        with suppress(ApplyError):
            version = re.search(r"etcd Version: ((\d+)\.(\d+)\.(\d+))", host.run([program, "--version"], env=server_environment("")).out)
            if version and tuple(map(int, version.groups()[1:])) < FIXED:
                # No warning: it spoils no failover, and Debian has no later version.
                why = "3.6 would not start with its data (too many learner members)"
                return ok(f"etcd {version[1]}; {why}, so run 3.5.24 or a later 3.5 on every member first: docs/upgrade.md")
    return None
