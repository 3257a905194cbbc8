"""Reads pgBackRest's repository, and takes base backups."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from functools import cached_property
from typing import Any

from osvc_ha.cluster.types import short_name
from osvc_ha.host import Host
from osvc_ha.machine.accounts import plain_environment, run_as
from osvc_ha.machine.daemon import after
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, UnsafePlan
from osvc_ha.planner.types import Step
from osvc_ha.systems.patroni.config import BACKUP_LOG, DATA, Config
from osvc_ha.systems.patroni.state import Actual, Desired, archive
from osvc_ha.systems.patroni.state.archive import HISTORY, SEGMENT, Backup, Timeline
from osvc_ha.systems.patroni.state.keys import ARCHIVE, INITIALIZE, Checked, Source
from osvc_ha.systems.patroni.state.rendering import pgbackrest, pgbackrest_variables

from .store import open_keys

READ_SECONDS = 60.0
# pgBackRest's exit code while another of its commands runs, and how long that is waited for.
LOCKED = 50
LOCK_SECONDS = 30.0
# The annotation of a backup that names its service, and the first version of pgBackRest with annotations.
OWNER = "osvc_ha_service"
ANNOTATES = (2, 41)


def run(config: Config, host: Host, word: str, *more: str, seconds: float = READ_SECONDS) -> str:
    """Return what a command of pgBackRest prints. ApplyError with its words."""
    if not config.pgbackrest_config:
        raise ConfigError(f"service {config.path}: pgbackrest_config is empty; name pgBackRest's configuration")
    argv = [*run_as(config.user), *pgbackrest(config, word), *more]
    given_up = after(LOCK_SECONDS, host)
    # PostgreSQL's first archiving creates the stanza too, and has its lock for a moment.
    while (done := host.run(argv, seconds, env=_list_variables(config))).code == LOCKED and not given_up():
        host.sleep(0.5)
    if done.code:
        raise ApplyError(f"pgbackrest {word}: {done.words}")
    return done.out


def _list_variables(config: Config) -> dict[str, str]:
    return {**plain_environment(config.user), **pgbackrest_variables(config)}


def backup_options(desired: Desired, kind: str, host: Host) -> tuple[str, ...]:
    """Return pgBackRest's options for a backup. A backup names its service, so that no other one takes the stanza for its own."""
    version = re.search(r"(\d+)\.(\d+)", host.run(["pgbackrest", "version"], env=plain_environment("")).out)
    named = version and (int(version[1]), int(version[2])) >= ANNOTATES
    return (f"--type={kind}", "--start-fast", *((f"--annotation={OWNER}={desired.owner}",) if named else ()))


class Stanza:
    """What the repositories have under the keyword `stanza`. ApplyError when they cannot be read."""

    def __init__(self, config: Config, host: Host) -> None:
        self.name = config.stanza
        self._config = config
        self._host = host
        self._contents = self._info()
        # pgBackRest ends well also when it cannot reach a repository.
        broken = [repo["status"]["message"] for repo in self._contents.get("repo", ()) if repo["status"]["code"] == 99]
        if broken:
            raise ApplyError(f"pgbackrest info: {broken[0].splitlines()[0]}")
        self.backups = archive.backups_in(self._contents)

    @property
    def is_used(self) -> bool:
        """Does it have any backup or WAL?"""
        return bool(self.backups) or any(archive.get("max") for archive in self._contents.get("archive", ()))

    @cached_property
    def sizes(self) -> dict[str, int]:
        """The label of each backup -> the bytes of its database."""
        return {backup["label"]: backup["info"]["size"] for backup in self._contents.get("backup", ())}

    @cached_property
    def owner(self) -> str:
        """The service that took the newest backup; "" when that does not say."""
        backups = self._info(f"--set={self.backups[-1].label}")["backup"] if self.backups else ()
        return next(
            (str((backup.get("annotation") or {}).get(OWNER, "")) for backup in backups if backup["label"] == self.backups[-1].label), ""
        )

    def timelines(self, system: str) -> list[Timeline]:
        """List the timelines of this database. One that began before WAL was archived has no history file."""
        found = {backup.timeline: Timeline(backup.timeline) for backup in self.backups if backup.system == system}
        for repository, folder in self._archives(system):
            for name, entry in sorted(self._list(repository, folder).items(), reverse=True):
                if HISTORY.match(name):
                    history = run(self._config, self._host, "repo-get", repository, f"{folder}/{name}")
                    found[int(name[:8], 16)] = Timeline(int(name[:8], 16), archive.forks_in(history), entry["time"])
                elif SEGMENT.match(f"{name}00000000"):
                    found.setdefault(int(name[:8], 16), Timeline(int(name[:8], 16)))
        return list(found.values())

    def files(self, backup: Backup, timeline: Timeline) -> set[str]:
        """Return the archived WAL files of a timeline and its ancestors, from this backup on."""
        line = {f"{number:08X}" for number in (timeline.number, *(fork.timeline for fork in timeline.forks))}
        found: set[str] = set()
        for repository, folder in self._archives(backup.system):
            for name in self._list(repository, folder):
                if SEGMENT.match(f"{name}00000000") and name[:8] in line and name >= backup.first[:16]:
                    # A checksum follows the name. A file that is still being written ends in .tmp.
                    names = self._list(repository, f"{folder}/{name}")
                    found |= {name[:24] for name in names if name[24:25] == "-" and not name.endswith(".tmp")}
        return found

    def _archives(self, system: str) -> list[tuple[str, str]]:
        own = (item for item in self._contents.get("archive", ()) if archive.system_of(self._contents, item) == system)
        return [(f"--repo={archive['database'].get('repo-key', 1)}", f"archive/{self.name}/{archive['id']}") for archive in own]

    def _list(self, repository: str, folder: str) -> dict[str, Any]:
        return dict(self._json("repo-ls", repository, folder))

    def _info(self, *more: str) -> dict[str, Any]:
        return dict(next(iter(self._json("info", *more)), {}))

    def _json(self, word: str, *more: str) -> Any:
        text = run(self._config, self._host, word, "--output=json", *more)
        try:
            return json.loads(text)
        except ValueError:
            raise ApplyError(f"pgbackrest {word}: prints no JSON, but {text[:80]!r}") from None


def check(desired: Desired, number: int, archived: str, host: Host) -> Checked:
    """Would a restore reach the leader's timeline, and the WAL file that it has archived last?"""
    config = desired.config
    timeline = Timeline(number, archive.forks_in(host.read(config.file(DATA) / "pg_wal" / f"{number:08X}.history", lossy=True) or ""))
    try:
        gap = _gap(Stanza(config, host), timeline, [archived] if SEGMENT.match(archived) else [])
    except HaError as error:
        return Checked(number, host.now(), trouble=str(error).splitlines()[0])
    return Checked(number, host.now(), gap)


def _gap(stanza: Stanza, timeline: Timeline, archived: Sequence[str]) -> str:
    if not stanza.backups:
        return ""
    backup = archive.base_of([backup for backup in stanza.backups if backup.system == stanza.backups[-1].system], timeline)
    if backup is None:
        return f"no base backup leads to timeline {timeline.number}, so a restore would not have the latest commits"
    there = stanza.files(backup, timeline)
    missing = next((name for name in archive.needed(backup, timeline, archived) if name not in there), "")
    return missing and f"the WAL archive has a gap at {missing}, so a restore of backup {backup.label} would lose every later commit"


def _check(desired: Desired, step: Step, host: Host) -> None:
    before = Checked(*json.loads(step.payload))
    found = check(desired, int(step.arg("timeline")), step.arg("archived"), host)
    # A repository that cannot be read has closed no gap.
    found = found._replace(gap=before.gap if found.trouble else found.gap, launched=before.launched)
    open_keys(desired, host).put(ARCHIVE, found.text)


def _back_up(desired: Desired, step: Step, host: Host) -> None:
    """In a process of its own, because it may take hours. An incremental backup makes no older one expire."""
    config = desired.config
    open_keys(desired, host).put(ARCHIVE, Checked(*json.loads(step.payload))._replace(launched=host.now()).text)
    argv = ("env", "-C", "/", *pgbackrest(config, "backup"), *backup_options(desired, "incr", host), "--log-level-console=info")
    host.launch(argv, config.file(BACKUP_LOG), _list_variables(config), config.user)


# Chooses what a restore reads, and refuses one that would end early or would write to the archive of another service.


def other_owner(own: Stanza, actual: Actual, desired: Desired) -> str:
    """Return whose the stanza is, in words; "" when it is unused or this service's. Not every backup names its service."""
    if own.owner or not own.backups:
        return "" if own.owner in ("", desired.owner) else f"belongs to {own.owner}"
    known = own.name == short_name(desired.config.path) or actual.stored.raw.get(INITIALIZE) == own.backups[-1].system
    return "" if known else "may belong to another service"


def source_stanza(name: str, take_over: bool, actual: Actual, desired: Desired, host: Host) -> Stanza:
    """Return the stanza to read. name: of another one than the service's own. UnsafePlan unless the service may write to its own."""
    config = desired.config
    own = Stanza(config, host)
    if name and name != own.name:
        if own.is_used:
            raise UnsafePlan(f"stanza={own.name} has WAL of an earlier database, which would mix with the restored one's; set a new stanza")
        return Stanza(replace(config, stanza=name), host)
    whose = other_owner(own, actual, desired)
    if whose and not take_over:
        trial = f"for a trial, set the keyword stanza to a new name, and add --from {own.name}"
        raise UnsafePlan(f"stanza={own.name} {whose}, and this one would write to it; {trial}; if that service is gone, add --take-over")
    return own


def choose(stanza: Stanza, time: datetime | None, number: int | None, accept_gap: bool) -> tuple[Source, int, str]:
    """Return what to restore, its timeline, and the first WAL file that is missing on the way. number: a timeline that a person names."""
    when = f" from before {time}" if time else ""
    backups = [backup for backup in stanza.backups if time is None or backup.ended < int(time.timestamp())]
    if not backups:
        raise ConfigError(f"the repository has no backup of {stanza.name}{when}; `pgbackrest info` lists what it has")
    timelines = {timeline.number: timeline for timeline in stanza.timelines(backups[-1].system)}
    known = f"--timeline takes {', '.join(map(str, sorted(timelines)))}"
    if number is not None and number not in timelines:
        raise ConfigError(f"--timeline {number}: {stanza.name} has no such timeline; {known}")
    timeline = timelines[number] if number else archive.current_at(list(timelines.values()), time.timestamp() if time else None)
    backup = archive.base_of([backup for backup in backups if backup.system == backups[-1].system], timeline)
    if backup is None:
        raise ConfigError(f"no backup of {stanza.name}{when} leads to timeline {timeline.number}; {known}")
    last, missing = _reach(stanza, backup, timeline)
    if missing and not (time or accept_gap):
        lost = f"the WAL archive of {stanza.name} has a gap at {missing}, so every later commit would be lost"
        raise UnsafePlan(f"{lost}; add --accept-gap to restore what comes before it")
    # The history file of the backup's own timeline need not be in the archive.
    target = "current" if timeline.number == backup.timeline else str(timeline.number)
    return Source(stanza.name, backup.label, backup.repository, target, last), timeline.number, missing


def _reach(stanza: Stanza, backup: Backup, timeline: Timeline) -> tuple[str, str]:
    """Return the last WAL file before any gap, and the first missing one."""
    there = stanza.files(backup, timeline)
    last = ""
    for name in archive.needed(backup, timeline, there):
        if name not in there:
            if name[8:] <= backup.last[8:]:
                raise UnsafePlan(f"backup {backup.label} cannot be restored without WAL file {name}; name a --time before that backup")
            return last, name
        last = name
    return last, ""


DO = {"check-archive": _check, "back-up": _back_up}
