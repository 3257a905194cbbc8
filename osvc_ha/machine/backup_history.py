"""What became of a service's last backup and verification on this node, in a file each.

The files lie beside the keyword `directory`. So they are in no backup, and move with a volume that moves.
"""

from __future__ import annotations

import os
from contextlib import suppress
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any

from osvc_ha.cluster.backup_verdict import BACKUP, TASK_FORMAT, VERIFICATION, Task, Verdict, read_max_age
from osvc_ha.cluster.types import Cluster, full_path
from osvc_ha.host import Host
from osvc_ha.machine.lazy_log import LazyLog
from osvc_ha.machine.processes import age_of, identity
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.planner.reconcile import Health
from osvc_ha.planner.registry import find_systems
from osvc_ha.planner.types import Status, System

LOG = LazyLog("osvc_ha.backups")
KILLED = "it was killed, or the node went down"
AnySystem = System[Any, Any, Any]


@cache
def has_backups(system: str) -> bool:
    """Does the system's folder have a ``backup.py``?"""
    return system in find_systems("backup")


def _locate_record(config: Any, word: str) -> Path:
    folder = Path(config.directory)
    return folder.parent / f".{folder.name}.last-{word}"


def read(config: Any, word: str, host: Host) -> Task:
    """Read the record. One whose process is gone has failed. A file that is damaged counts as none."""
    task = _read(config, word, host)
    if not task.pid or identity(task.pid, host) == task.identity:
        return task
    # Read again: it may have ended well meanwhile.
    task = _read(config, word, host)
    return task._replace(pid=0, failed=task.began, error=KILLED) if task.pid else task


def _read(config: Any, word: str, host: Host) -> Task:
    file = _locate_record(config, word)
    with suppress(HaError):
        if text := host.read(file):
            return TASK_FORMAT.load(text, file)
    return Task()


def write(config: Any, word: str, task: Task, host: Host) -> None:
    """Write the record. Nothing is written where the data is not, as on the passive side of DRBD. A full disk must not prevent a backup."""
    try:
        if os.path.isdir(config.directory):
            host.replace(_locate_record(config, word), TASK_FORMAT.dump(task), 0o600)
    except ApplyError as error:
        LOG.warning("the status will not know of this %s: %s", word, error)


def forget(system: AnySystem, config: Any, host: Host) -> None:
    """Remove the records, when the service is unprovisioned."""
    if not has_backups(system.name):
        return
    for word in (BACKUP, VERIFICATION):
        with suppress(ApplyError):
            host.remove(_locate_record(config, word))


def judge_backups(system: AnySystem, config: Any, cluster: Cluster, actual: Any, host: Host) -> Verdict | None:
    """Say how a service's backups stand.

    Return None for a system without backups. actual: None without a check; then a node that has never had one misses none.
    """
    if not has_backups(system.name):
        return None
    path = full_path(config.path)
    backup = read(config, BACKUP, host)
    oldest = read_max_age(cluster.objects.get(path))
    servers = system.failover.servers(actual) if system.failover.servers and actual is not None and oldest else ()
    now = host.now()
    age = max((age_of(pid, host) for pid in servers if pid), default=0.0)
    return Verdict(path, backup, read(config, VERIFICATION, host), oldest, now - age, now)


def with_backups(health: Health, system: AnySystem, config: Any, cluster: Cluster, actual: Any, host: Host) -> Health:
    """Return the status of a resource that runs, with its backups. They never change the status itself: no restart would help."""
    if health.status not in (Status.UP, Status.WARN):
        return health
    found = judge_backups(system, config, cluster, actual, host)
    if found is None:
        return health
    return replace(health, lines=(*health.lines, *found.warnings()), facts=(*health.facts, *found.facts()))
