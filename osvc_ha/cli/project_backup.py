"""osvc-ha backup PROJECT: take, list or verify restore points, or say where and when they are taken."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import click

from osvc_ha.agents.orders import Orders
from osvc_ha.cli import page
from osvc_ha.cluster.backup_verdict import BACKUP, VERIFICATION
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.plugins.terminal import backups, shape
from osvc_ha.project.apply.removal import spell_size
from osvc_ha.project.backup import repositories
from osvc_ha.project.backup.settings import (
    Settings,
    change_settings,
    find_settings,
    make_settings,
)
from osvc_ha.project.ledger.writer import claim_project
lazy from osvc_ha.project.apply import changing
lazy from osvc_ha.project.backup import taking

STEP_SECONDS = 180.0
FILE = click.Path(exists=True, dir_okay=False, path_type=Path)
REPOSITORY = click.option("--repository", default="", metavar="URL", help="For a project: restic's repository, such as s3:… or sftp:….")
CREDENTIALS = click.option("--credentials", type=FILE, help="For a project: a file with the variables of that repository, as NAME=VALUE.")
PASSWORD = click.option("--password-file", type=FILE, help="For a project: a file with the password of its backups.")
OWN = ("repository", "credentials", "password_file", "schedule")
SHARED = ("lists", "verify", "keep", "scratch", "seconds", "here")


def add_options(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options that only a project takes."""
    schedule = click.option("--schedule", default="", metavar="WHEN", help="For a project: nightly, none, or a schedule of OpenSVC.")
    return REPOSITORY(CREDENTIALS(PASSWORD(schedule(function))))


def back_up(project: str, lists: bool, verify: bool, keep: int | None, here: bool, form: str, **given: Any) -> None:
    """Do what the options ask for."""
    orders = Orders(STEP_SECONDS, shape.progress(), Host())
    if lists and verify:
        raise ConfigError("--list and --verify: give only one of them")
    stored, settings = _read_settings(project, lists or verify, given, orders.host)
    if lists:
        return _list(project, settings, orders, form)
    is_set_up = not verify and (keep or any(given[name] for name in ("repository", "credentials", "password_file", "schedule")))
    cluster = orders.read()
    first = cluster.alive()[0]
    if here and not is_set_up and not (first == orders.local and cluster.has_majority()):
        why = backups.describe_turn(first, project).replace("root/svc/", "") if cluster.has_majority() else "this node sees no majority"
        return shape.show(form, {"node": first, "backup": None}, [why])
    # So no backup removes what another is writing or a restore is reading.
    with claim_project(project, orders, given["seconds"]) as writer:
        changing.resume_change(writer, orders)
        # The command that was waited for may have stored settings.
        stored, settings = _read_settings(project, verify, given, orders.host)
        if is_set_up:
            lines = taking.set_up_backups(project, settings._replace(keep=keep or settings.keep), given["schedule"], stored is None, orders)
            lines += (taking.tell_of_password(project), f"`osvc-ha backup {project}` takes one now")
            return shape.show(form, {"messages": lines, "done": True}, lines)
        with backups.limit_time(VERIFICATION if verify else BACKUP, given["seconds"]):
            if verify:
                found = taking.verify_backup(project, settings, given["scratch"], orders)
            else:
                found = taking.take_backup(project, settings, stored is None, orders)
    return shape.show(form, found, [*found["messages"], *(f"! {note}" for note in found["notes"])])


def _read_settings(project: str, needs_backup: bool, given: Mapping[str, Any], host: Host) -> tuple[Settings | None, Settings]:
    """Return the stored settings, and those with what the options say."""
    stored = find_settings(project, host)
    settings = change_settings(stored or make_settings(), given["repository"], given["credentials"], given["password_file"], host)
    if needs_backup and not (stored or given["password_file"]):
        raise ConfigError(f"{project} has no backup here; take one: `osvc-ha backup {project}`, or add --repository and --password-file")
    return stored, settings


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
