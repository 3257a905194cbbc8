"""The backups of the services that run on this node."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress

from osvc_ha.admin.doctor.used import Keywords
from osvc_ha.cluster.backup_verdict import Verdict
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import backup_history as history
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.registry import load_system


def judge_backups(cluster: Cluster, services: Mapping[str, Mapping[str, tuple[Keywords, ...]]], host: Host) -> Iterator[Verdict]:
    """Yield the verdict on each service's backups. services: as in ``Used``."""
    for system in map(load_system, filter(history.has_backups, services)):
        # A derived default is in words.
        usual = {(keyword.name, keyword.default) for keyword in system.keywords}
        for path, (keywords, *_) in services[system.name].items():
            # The resource's own status reports a wrong keyword.
            with suppress(ConfigError):
                config = system.parse({**dict(keywords.items() - usual), "path": path})
                found = history.judge_backups(system, config, cluster, None, host)
                if found and cluster.local in cluster.object(path).placed():
                    yield found
