"""osvc-ha backup PROJECT: take, list or verify restore points, or say where and when they are taken."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

import click

from osvc_ha.agents.orders import Orders
from osvc_ha.cli import page
from osvc_ha.cli.projects import go_on_at, spell_size
from osvc_ha.cluster.backup_verdict import BACKUP, VERIFICATION
from osvc_ha.host import Host
from osvc_ha.machine import scratch as scratches
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, UnsafePlan
from osvc_ha.plugins.terminal import backups, shape
from osvc_ha.project.apply.host_names import add_host_names_file
from osvc_ha.project.apply.node_folders import add_node_folders
from osvc_ha.project.backup import points, repositories, staging
from osvc_ha.project.backup.restic import URL, hide_login
from osvc_ha.project.backup.settings import (
    NODES,
    SCHEDULE,
    Settings,
    choose_nodes,
    find_settings,
    make_settings,
    read_variables,
    schedule_backups,
    store_settings,
)
from osvc_ha.project.backup.warnings import recording_task
from osvc_ha.project.records import read_record

LOCKS = Path("/run/osvc_ha/backups")
STEP_SECONDS = 180.0
FILE = click.Path(exists=True, dir_okay=False, path_type=Path)
REPOSITORY = click.option("--repository", default="", metavar="URL", help="For a project: restic's repository, such as s3:… or sftp:….")
CREDENTIALS = click.option("--credentials", type=FILE, help="For a project: a file with the variables of that repository, as NAME=VALUE.")
PASSWORD = click.option("--password-file", type=FILE, help="For a project: a file with the password of its backups.")
OWN = ("repository", "credentials", "password_file", "schedule", "turn")
SHARED = ("lists", "verify", "keep", "scratch", "seconds", "here")


def add_options(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options that only a project takes."""
    schedule = click.option("--schedule", default="", metavar="WHEN", help="For a project: nightly, none, or a schedule of OpenSVC.")
    return REPOSITORY(CREDENTIALS(PASSWORD(schedule(click.option("--turn", is_flag=True, hidden=True)(function)))))


def change_settings(settings: Settings, repository: str, credentials: Path | None, password_file: Path | None, host: Host) -> Settings:
    """Return the settings with what these options say."""
    if repository and repository != NODES and not URL.match(repository):
        raise ConfigError(f"--repository {hide_login(repository)}: write {NODES}, or a repository of restic such as sftp:USER@HOST:/PATH")
    if repository and repository != settings.repository:
        settings = settings._replace(repository="" if repository == NODES else repository, variables={})
    if credentials:
        settings = settings._replace(variables=read_variables(host.read(credentials) or ""))
    if password_file:
        if not (password := (host.read(password_file) or "").removeprefix("\ufeff").strip()) or "\n" in password:
            raise ConfigError(f"--password-file {password_file}: has to have one line; `osvc-ha password PROJECT` has printed it")
        settings = settings._replace(password=password)
    return settings


def back_up(project: str, lists: bool, verify: bool, keep: int | None, here: bool, turn: bool, form: str, **given: Any) -> None:
    """Do what the options ask for."""
    orders = Orders(STEP_SECONDS, shape.progress(), Host())
    if not lists:
        # Before anything is read, because the other run may store the settings.
        await_other_run(project, given["seconds"], orders.say, orders.host)
    cluster = orders.read()
    stored = find_settings(project, orders.host)
    if lists and verify:
        raise ConfigError("--list and --verify: give only one of them")
    settings = change_settings(stored or make_settings(), given["repository"], given["credentials"], given["password_file"], orders.host)
    if (lists or verify) and not (stored or given["password_file"]):
        raise ConfigError(f"{project} has no backup here; take one: `osvc-ha backup {project}`, or add --repository and --password-file")
    if lists:
        return _list(project, settings, orders, form)
    if not verify and (keep or any(given[name] for name in ("repository", "credentials", "password_file", "schedule"))):
        return _set_up(project, settings._replace(keep=keep or settings.keep), given["schedule"], stored is None, orders, form)
    # One node at a time, so that no backup removes what another is writing.
    first = cluster.alive()[0]
    if here and not (first == orders.local and cluster.has_majority()):
        why = backups.describe_turn(first, project).replace("root/svc/", "") if cluster.has_majority() else "this node sees no majority"
        return shape.show(form, {"node": first, "backup": None}, [why])
    go_on_at(first, turn or settings != stored and verify, orders, "--turn")
    with take_lock(project, orders.host), backups.limit_time(VERIFICATION if verify else BACKUP, given["seconds"]):
        found = _verify(project, settings, given["scratch"], orders) if verify else _take(project, settings, stored is None, orders)
    return shape.show(form, found, [*found["messages"], *(f"! {note}" for note in found["notes"])])


@contextmanager
def take_lock(project: str, host: Host, seconds: float = 1.0) -> Iterator[None]:
    """Hold the lock that a backup, a verification and a restore of a project take on this node. UnsafePlan while another has it."""
    with ExitStack() as held:
        try:
            held.enter_context(host.lock(LOCKS / f"{project}.lock", seconds))
        except ApplyError as error:
            if isinstance(error.__cause__, OSError):
                raise
            raise UnsafePlan(f"another backup, verification or restore of {project} runs on this node; repeat this afterwards") from None
        yield


def await_other_run(project: str, seconds: float, say: Callable[[str], None], host: Host) -> None:
    """Wait for whoever has the lock. A new schedule starts its first backup at once if its hours have begun."""
    with suppress(UnsafePlan), take_lock(project, host, 0):
        return
    say(f"waiting for another backup, verification or restore of {project}")
    with take_lock(project, host, seconds):
        return


def _tell_of_password(project: str) -> str:
    return f"no backup opens without its password, so keep that outside of the cluster: `osvc-ha password {project}`"


def _set_up(project: str, settings: Settings, schedule: str, is_first: bool, orders: Orders, form: str) -> None:
    # Not at the top: a store's backup needs no doctor.
    from osvc_ha.admin.doctor.planned import template_of

    record = read_record(project, orders.host)
    if record.refusal:
        raise UnsafePlan(f"{record.refusal}; back up each store by `osvc-ha backup SERVICE`")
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
    when = f"by the schedule {settings.schedule}" if settings.schedule not in ("", "none") else "only by command"
    kept = f"the last {settings.keep} backups stay, and one of each of as many days and weeks"
    if settings.keep == 1:
        kept = "only the last backup stays"
    lines = [f"{project} is backed up to {' and '.join(one.restic.name for one in opened)}, {when}; {kept}"]
    lines += (_tell_of_password(project), f"`osvc-ha backup {project}` takes one now", *(f"! {error}" for error in errors))
    shape.show(form, {"messages": lines, "done": True}, lines)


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


def _take(project: str, settings: Settings, is_first: bool, orders: Orders) -> dict[str, Any]:
    record = read_record(project, orders.host)
    name = points.name_point(orders.host.now())
    if record.refusal:
        raise UnsafePlan(f"{record.refusal}; back up each store by `osvc-ha backup SERVICE`")
    if (chosen := choose_nodes(settings, record.home, orders.read())) != settings or is_first:
        store_settings(project, settings := chosen, orders)
    record = add_host_names_file(project, record, orders.read())
    with recording_task(project, BACKUP, name, orders.read(), orders.host):
        taken = repositories.take_point(project, name, add_node_folders(project, record, orders), settings, orders)
        if taken.failures:
            raise ApplyError(f"{name} is saved in {' and '.join(taken.repositories)}, but {'; '.join(taken.failures)}")
    lines = [
        f"{name} is complete, with {spell_size(taken.size)}, in {' and '.join(taken.repositories)}",
        *([_tell_of_password(project)] if is_first else []),
    ]
    return {
        "node": orders.local,
        "backup": name,
        "bytes": taken.size,
        "paused": taken.paused,
        "messages": lines,
        "notes": list(taken.notes),
    }


def _list(project: str, settings: Settings, orders: Orders, form: str) -> None:
    opened, errors = repositories.open_repositories(settings.list_repositories(project), orders)
    rows: dict[str, dict[str, Any]] = {}
    for point, name in sorted((point, one.restic.name) for one in opened for point in one.points):
        row = {"backup": point.name, "time": point.time, "bytes": point.size, "whole": point.is_whole, "repositories": []}
        rows.setdefault(point.name, row)["repositories"].append(name)
    lines: list[str] = [
        f"{page.written(row['time'])}  {row['backup']}  {spell_size(row['bytes'])}  {', '.join(row['repositories'])}"
        + ("" if row["whole"] else "  (lacks the folders of a node that was down)")
        for row in rows.values()
    ]
    notes = list(map(str, errors))
    shape.show(
        form, {"backups": list(rows.values()), "notes": notes}, [*(lines or [f"{project} has no backup"]), *(f"! {n}" for n in notes)]
    )


def _verify(project: str, settings: Settings, parent: Path | None, orders: Orders) -> dict[str, Any]:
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
