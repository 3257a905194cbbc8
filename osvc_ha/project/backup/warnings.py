"""What became of a project's last backup and verification. Every node has the same answer."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from osvc_ha.agents.service_login import Sec
from osvc_ha.cluster.backup_verdict import BACKUP, TASK_FORMAT, VERIFICATION, Task, Verdict, read_max_age
from osvc_ha.cluster.projects import list_projects, locate_scheduler
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.backup_history import KILLED
from osvc_ha.machine.processes import identity
from osvc_ha.planner.errors import HaError
from osvc_ha.plugins.terminal.backups import describe_error
from osvc_ha.project.records import OF_BACKUPS, encode_value, find_number, find_stored, locate_object

# The time from which a schedule's backups are expected.
SINCE = "scheduled-since"


def _read_task(project: str, word: str, cluster: Cluster, host: Host) -> Task:
    """While a task runs, its field ``to`` has its node."""
    task = find_stored(TASK_FORMAT, project, OF_BACKUPS, f"last-{word}", host) or Task()
    is_gone = task.to not in cluster.alive() or (task.to == cluster.local and identity(task.pid, host) != task.identity)
    return task._replace(pid=0, failed=task.began, error=KILLED) if task.pid and is_gone else task


def judge_backups(project: str, cluster: Cluster, host: Host) -> Verdict:
    """Return how a project's backups stand."""
    tasks = (_read_task(project, word, cluster, host) for word in (BACKUP, VERIFICATION))
    now = host.now()
    oldest = read_max_age(cluster.objects.get(locate_scheduler(project)))
    since = find_number(project, OF_BACKUPS, SINCE, host)
    return Verdict(project, next(tasks), next(tasks), oldest, since or now, now)


def list_backup_warnings(cluster: Cluster, host: Host) -> dict[str, list[str]]:
    """Map each project whose backups have failed, hang or are missed to the sentences that say so."""
    found = {project: list(judge_backups(project, cluster, host).warnings()) for project in list_projects(cluster)}
    return {project: lines for project, lines in found.items() if lines}


@contextmanager
def recording_task(project: str, word: str, name: str, cluster: Cluster, host: Host) -> Iterator[None]:
    """Note that a backup or a verification runs, and how it ends. name: of the restore point."""
    last = _read_task(project, word, cluster, host)
    began = host.now()

    def write(task: Task) -> None:
        Sec(locate_object(project, OF_BACKUPS), host).put(f"last-{word}", encode_value(TASK_FORMAT.describe(task)))

    write(last._replace(began=began, pid=os.getpid(), identity=identity(os.getpid(), host), to=cluster.local))
    try:
        yield
    except (HaError, OSError, KeyboardInterrupt) as error:
        with suppress(HaError):
            write(last._replace(pid=0, failed=host.now(), error=describe_error(error)))
        raise
    write(Task(ended=host.now(), seconds=host.now() - began, name=name, node=cluster.local))
