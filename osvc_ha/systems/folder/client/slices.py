"""Keeps systemd from ending a folder's containers at a shutdown, before the agent has handed their service over.

On agent 2.1, a container with snapshots has a slice of its own for its pauses. systemd stops an ordinary slice, with all that is in it,
as soon as a shutdown begins.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from osvc_ha.agents.jobs.process import SYSTEMD
from osvc_ha.cluster.containers import RESOURCE_PREFIX, arguments, options_in
from osvc_ha.cluster.types import Object
from osvc_ha.host import Host
from osvc_ha.machine.lazy_log import LazyLog

LOG = LazyLog("osvc_ha.folder")
SLICE = re.compile(r"([\w.]+(?:-[\w.]+)*)\.slice", re.ASCII)
# systemd's own, which are not ours to change.
BUILT_IN = frozenset({"system", "user", "machine"})
DROP_IN = "# Written by osvc_ha: OpenSVC stops the containers in this slice.\n[Unit]\nDefaultDependencies=no\n"


def keep_slices(service: Object, host: Host, units: Path = SYSTEMD) -> None:
    """Let the slices of a service's containers outlast the beginning of a shutdown. units: systemd's directory, which a boot empties."""
    if not units.is_dir():
        return
    files = {units / f"{name}.d" / "osvc-ha.conf" for name in _list_slices(service)}
    missing = [file for file in files if host.read(file) != DROP_IN]
    if not missing:
        return
    for file in missing:
        host.replace(file, DROP_IN)
    # A slice stays loaded after its container has ended.
    done = host.run(["systemctl", "daemon-reload"])
    if done.code:
        LOG.warning("a shutdown may end the containers of %s early: systemctl daemon-reload: %s", service.path, done.words)


def _list_slices(service: Object) -> Iterator[str]:
    """Yield each slice, and those that contain it: a-b.slice is in a.slice."""
    for parent in _list_cgroup_parents(service):
        match = SLICE.fullmatch(parent)
        parts = match[1].split("-") if match else []
        if parts and parts[0] not in BUILT_IN:
            for count in range(1, len(parts) + 1):
                yield f"{'-'.join(parts[:count])}.slice"


def _list_cgroup_parents(service: Object) -> Iterator[str]:
    for section, keywords in service.config.items():
        if section.startswith(RESOURCE_PREFIX):
            # The agent reports run_args that cannot be split.
            with suppress(ValueError):
                yield from options_in(arguments(keywords.get("run_args", ""))).get("--cgroup-parent", ())
