"""Takes, schedules and verifies the backups of a project. The caller is the project's writer, so no revision changes meanwhile."""

from __future__ import annotations

import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from osvc_ha.admin.doctor.planned import template_of
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.backup_verdict import BACKUP, VERIFICATION
from osvc_ha.cluster.projects import locate_scheduler
from osvc_ha.machine import scratch as scratches
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, UnsafePlan
from osvc_ha.project.apply.host_names import add_host_names_file
from osvc_ha.project.apply.node_folders import add_node_folders
from osvc_ha.project.apply.removal import spell_size
from osvc_ha.project.backup import points, repositories, staging
from osvc_ha.project.backup.restic import hide_login
from osvc_ha.project.backup.settings import (
    SCHEDULE,
    Settings,
    choose_nodes,
    configure_schedule,
    find_settings,
    make_settings,
    schedule_backups,
    store_settings,
)
from osvc_ha.project.backup.warnings import recording_task
from osvc_ha.project.plan.record import Record
from osvc_ha.project.records import read_record

STEP_SECONDS = 180.0
NIGHTLY = "nightly"
# The import hands the password over in a file, because logs keep what a command prints.
PASSWORDS = Path("/root")


def begin_backups(project: str, orders: Orders) -> list[str]:
    """Take the first backup of a project, schedule the next, and return what its user has to know. Settings that exist stay."""
    record = _read_saveable(project, orders)
    orders.say(f"backing {project} up")
    stored = find_settings(project, orders.host) or make_settings()
    settings = choose_nodes(stored._replace(schedule=stored.schedule or NIGHTLY), record.home, orders.read())
    store_settings(project, settings, orders)
    file = PASSWORDS / f"{project}.backup-password"
    orders.host.replace(file, f"{settings.password}\n", 0o600)
    quiet = orders.quietly()
    is_scheduled = configure_schedule(project, settings, template_of("network", orders.host, orders.agent), quiet)
    with ThreadPoolExecutor(1) as beside:
        # The agents need seconds for that start, and mostly wait for each other.
        started = beside.submit(quiet.for_each, Orders.start, [locate_scheduler(project)] if is_scheduled else [])
        taken = take_backup(project, settings, False, orders)
        started.result()
    password = f"no backup opens without the password in {file} on {orders.local}, so keep a copy of it outside of the cluster"
    return [*taken["messages"], *(f"! {note}" for note in taken["notes"]), _describe_settings(project, settings), password]


def _read_saveable(project: str, orders: Orders) -> Record:
    record = read_record(project, orders.host)
    if record.refusal:
        raise UnsafePlan(f"{record.refusal}; back up each store by `osvc-ha backup SERVICE`")
    return record


def _describe_settings(project: str, settings: Settings) -> str:
    names = " and ".join(hide_login(repository.url) for repository in settings.list_repositories(project))
    when = f"by the schedule {settings.schedule}" if settings.schedule not in ("", "none") else "only by command"
    kept = f"the last {settings.keep} backups stay, and one of each of as many days and weeks"
    return f"{project} is backed up to {names}, {when}; {'only the last backup stays' if settings.keep == 1 else kept}"


def back_up_first(project: str, orders: Orders, is_asked: bool) -> None:
    """Take a backup before a change. ApplyError if that fails."""
    stored = find_settings(project, orders.host)
    orders.say(f"backing {project} up{'' if is_asked else ', because an image changes'}")
    try:
        taken = take_backup(project, stored or make_settings(), stored is None, orders)
    except HaError as error:
        raise ApplyError(f"nothing was changed, because the backup has failed: {error}; --no-backup goes on without one") from error
    for line in (*taken["messages"], *(f"! {note}" for note in taken["notes"])):
        orders.say(line)


def tell_of_password(project: str) -> str:
    """Return the advice that follows the first backup."""
    return f"no backup opens without its password, so keep that outside of the cluster: `osvc-ha password {project}`"


def set_up_backups(project: str, settings: Settings, schedule: str, is_first: bool, orders: Orders) -> list[str]:
    """Store the settings and the schedule, and return sentences about them."""
    record = _read_saveable(project, orders)
    if schedule and not SCHEDULE.match(schedule):
        raise ConfigError(f"--schedule {schedule}: write nightly, none, or a schedule such as 03:00-04:00")
    settings = choose_nodes(settings._replace(schedule=schedule or settings.schedule), record.home, orders.read())
    opened, errors = repositories.open_repositories(settings.list_repositories(project), orders)
    if is_first:
        # A repository must not exist without its password.
        store_settings(project, make_settings()._replace(password=settings.password), orders)
    repositories.begin_repository(opened[0])
    _refuse_unreached(opened[0], orders)
    store_settings(project, settings, orders)
    schedule_backups(project, settings, template_of("network", orders.host, orders.agent), orders.quietly())
    return [_describe_settings(project, settings), *(f"! {error}" for error in errors)]


def _refuse_unreached(opened: repositories.Opened, orders: Orders) -> None:
    """Each node writes to the repository itself. A folder has to be the same one on all of them."""

    def ask(node: str) -> str | None:
        try:
            orders.reach(node, STEP_SECONDS).ask(repositories.try_repository, opened.repository, node)
        except HaError as error:
            return str(error)
        return None

    if errors := list(filter(None, of_each(ask, orders.read().alive()).values())):
        raise ConfigError(f"each node has to reach the repository, so the settings stay as they were: {'. '.join(errors)}")


def take_backup(project: str, settings: Settings, is_first: bool, orders: Orders) -> dict[str, Any]:
    """Take a restore point, and return what a command shows of it."""
    record = _read_saveable(project, orders)
    name = points.name_point(orders.host.now())
    if (chosen := choose_nodes(settings, record.home, orders.read())) != settings or is_first:
        store_settings(project, settings := chosen, orders)
    record = add_host_names_file(project, record, orders.read())
    with recording_task(project, BACKUP, name, orders.read(), orders.host):
        taken = repositories.take_point(project, name, add_node_folders(project, record, orders), settings, orders)
        if taken.failures:
            raise ApplyError(f"{name} is saved in {' and '.join(taken.repositories)}, but {'; '.join(taken.failures)}")
    lines = [
        f"{name} is complete, with {spell_size(taken.size)}, in {' and '.join(taken.repositories)}",
        *([tell_of_password(project)] if is_first else []),
    ]
    return {
        "node": orders.local,
        "backup": name,
        "bytes": taken.size,
        "paused": taken.paused,
        "messages": lines,
        "notes": list(taken.notes),
    }


def verify_backup(project: str, settings: Settings, parent: Path | None, orders: Orders) -> dict[str, Any]:
    """Restore the newest point into a scratch folder, and return what a command shows of it."""
    opened, errors = repositories.open_repositories(settings.list_repositories(project), orders)
    chosen, point = repositories.choose_point(opened, "", project)
    with recording_task(project, VERIFICATION, point.name, orders.read(), orders.host):
        try:
            for one in (one for one in opened if one.snapshots):
                orders.say(f"reading all of {one.restic.name}")
                one.restic.run("check", "--read-data", "--no-lock", "--quiet")
            manifest = repositories.read_manifest(chosen, point)
            parent = Path(os.path.realpath(parent or scratches.PARENT))
            for left in parent.glob(f"{(prefix := f'osvc-ha-verify.{project}@')}*"):
                orders.host.remove_tree(left)
            with scratches.folder(orders.host, parent, prefix) as folder:
                staged = staging.fetch_point(chosen, point, manifest.record, manifest.parts, folder, orders)
        except HaError as error:
            raise ApplyError(f"{point.name} was not restored: {error}") from error
    holds = "; ".join((*staged.holds, f"{len(staged.paths) - len(staged.holds)} folders and files"))
    lines = [f"{point.name} restores: {holds}"]
    return {"node": orders.local, "backup": point.name, "holds": holds, "messages": lines, "notes": list(map(str, errors))}
