"""What the last backup and the last verification on a node mean: facts, warnings and metrics. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from osvc_ha.cluster.types import Object, filled
from osvc_ha.planner.measures import Measure, Measures, spoken
from osvc_ha.planner.records import Format
from osvc_ha.planner.types import Facts

BACKUP = "backup"
VERIFICATION = "verification"
MAX_AGE = "backup_max_age"
HOUR = 3600.0
# A schedule that is only a time of the day, or a window of it.
DAILY = re.compile(r"\d\d?:\d\d(-\d\d?:\d\d)?( \*( 1-53)?)?\Z")
DAILY_HOURS = 48
OTHER_HOURS = 192
# A task hangs when it takes so many times as long as the last good one, and at least an hour.
SLOWER = 3


class Task(NamedTuple):
    """A backup or a verification, as it went last. Times are seconds since the epoch, and 0 for never.

    began, pid, identity: of the one that runs. failed, error: of the last one, unless it was good. ended, seconds, name, node: of the last
    good one. passed, to: when the backup was last left to another node, and to which.
    """

    began: float = 0.0
    pid: int = 0
    identity: str = ""
    failed: float = 0.0
    error: str = ""
    ended: float = 0.0
    seconds: float = 0.0
    name: str = ""
    node: str = ""
    passed: float = 0.0
    to: str = ""

    @property
    def hangs_from(self) -> float:
        """When the one that runs has taken too long."""
        return self.began + max(HOUR, SLOWER * self.seconds)


TASK_FORMAT = Format(Task, 1, in_status=True)


class Verdict(NamedTuple):
    """Says how the backups of one service stand.

    path: the service. max_age: the seconds after which a backup is missed, 0 for never. since: when this node's server began.
    """

    path: str
    backup: Task
    verification: Task
    max_age: float
    since: float
    now: float

    def facts(self) -> Facts:
        """Return the last good ones, and what runs."""
        found = []
        for word, task in self._list_tasks():
            if task.ended:
                found.append((f"last good {word}", f"{self._spell_age(task.ended)}, {task.name} on {task.node}"))
            if task.pid:
                found.append((f"running {word}", f"began {self._spell_age(task.began)}"))
        if self.backup.passed > self.backup.ended:
            found.append(("backups", f"left to {self.backup.to} {self._spell_age(self.backup.passed)}"))
        return tuple(found)

    def warnings(self) -> tuple[str, ...]:
        """Return one sentence for each that has failed, hangs or is missed."""
        found = []
        for word, task in self._list_tasks():
            last = f"the last good one was {self._spell_age(task.ended)}" if task.ended else "no good one is recorded on this node"
            option = " --verify" if word == VERIFICATION else ""
            again = f"`osvc-ha backup {self.path}{option}`"
            if self._has_failed(task):
                found.append(f"the {word} failed {self._spell_age(task.failed)} ({task.error}); {last}; fix that, and run {again}")
            if task.pid and self.now > task.hangs_from:
                found.append(f"the {word} has run for {spoken(self.now - task.began)}; {last}; if it hangs, end it: `kill {task.pid}`")
            due = self._find_due_time(task, word)
            if word == BACKUP and not found and due is not None and self.now > due:
                found.append(f"no backup has run for more than {spoken(self.max_age)}; {last}; check its schedule, and run {again}")
        return tuple(found)

    def measures(self) -> Measures:
        """Return the metrics. They do not depend on the time, so they stay true in a file."""
        found = []
        for word, task in self._list_tasks():
            numbers = {"backup_good_timestamp_seconds": task.ended or None, "backup_due_timestamp_seconds": self._find_due_time(task, word)}
            numbers["backup_failed"] = self._has_failed(task) if task != Task() else None
            found += [Measure(name, value, {"task": word}) for name, value in numbers.items() if value is not None]
        return tuple(found)

    def _list_tasks(self) -> Iterator[tuple[str, Task]]:
        return zip((BACKUP, VERIFICATION), (self.backup, self.verification))

    def _has_failed(self, task: Task) -> bool:
        """Has the last one failed? Once another node takes the backups, that node answers for them."""
        return task.failed > self.backup.passed

    def _find_due_time(self, task: Task, word: str) -> float | None:
        if task.pid:
            return task.hangs_from
        if word != BACKUP or not self.max_age:
            return None
        last = max(task.ended, task.passed) or self.since
        return last + self.max_age

    def _spell_age(self, time: float) -> str:
        return f"{spoken(max(0.0, self.now - time))} ago"


def read_max_age(service: Object | None) -> float:
    """Return the seconds after which the service misses a backup; 0 when it expects none. A value that is no number counts as none."""
    if service is None:
        return 0.0
    hours = service.env.get(MAX_AGE, "").strip()
    if re.fullmatch(r"[0-9]{1,6}", hours):
        return int(hours) * HOUR
    schedule = schedule_of(service)
    if not schedule:
        return 0.0
    return HOUR * (DAILY_HOURS if DAILY.match(schedule) else OTHER_HOURS)


def schedule_of(service: Object) -> str:
    """Return when the agent runs the service's backup; "" for never."""
    schedule = filled(service.config.get("task#backup", {}).get("schedule", service.env.get("backup_schedule", "")), service).strip()
    return "" if schedule == "@0" else schedule
