"""osvc-ha restore PROJECT: a restore point becomes the project's next revision."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import click

from osvc_ha.agents.orders import Orders
from osvc_ha.cli import page
from osvc_ha.cli.project_backup import CREDENTIALS, PASSWORD, REPOSITORY
from osvc_ha.cli.projects import go_on_at, show_outcome, show_preview
from osvc_ha.cluster.projects import list_projects
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.plugins.terminal import shape
from osvc_ha.project.apply.removal import REMOVED, spell_size
from osvc_ha.project.backup.settings import Settings, change_settings, choose_nodes, find_settings
from osvc_ha.project.records import find_record
from osvc_ha.project.translate.project import make_allowed_name
lazy from osvc_ha.project.apply import restoring

OWN = ("repository", "credentials", "password_file", "point", "name", "directory")
SHARED = ("here", "seconds", "yes")
STEP_SECONDS = 600


def add_options(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options that only a project takes."""
    point = click.option("--backup", "point", default="", metavar="NAME", help="For a project: the backup. Default: the newest whole one.")
    name = click.option("--as", "name", default="", metavar="PROJECT", help="For a project: restore it under this name.")
    place = click.Path(file_okay=False, resolve_path=True)
    directory = click.option("--directory", type=place, help="For a project: where its Compose files go. Default: where they were.")
    return point(name(directory(REPOSITORY(CREDENTIALS(PASSWORD(function))))))


def restore(project: str, point: str, name: str, directory: str | None, here: bool, seconds: int, yes: bool, form: str, **way: Any) -> None:
    """Bring a restore point back."""
    orders = Orders(min(max(seconds, 20), STEP_SECONDS), shape.progress(), Host())
    name = name or project
    cluster = orders.read()
    stored = find_settings(project, orders.host)
    if name != make_allowed_name(name) or (name != project and name in list_projects(cluster)):
        raise UnsafePlan(f"--as {name}: is taken, or is no name of lower-case letters, digits and -; choose another")
    if not (stored or way["password_file"]):
        raise ConfigError(f"this cluster knows no backup of {project}; add --repository URL and --password-file FILE")
    running = find_record(name, orders.host) if name in list_projects(cluster) else None
    if running and not (directory or any(way.values())):
        go_on_at(running.home, here, orders)
    settings = choose_nodes(change_settings(stored or Settings(""), host=orders.host, **way), "", cluster)
    order = restoring.Order(project, name, point, directory, settings)
    choice = restoring.choose_backup(order, orders)
    if not running and not (directory or any(way.values())):
        go_on_at(choice.manifest.record.home, here, orders)
    found = choice.point
    lines = [f"{name} {'has' if yes else 'would get'} the data and the version of {page.written(found.time)}, {spell_size(found.size)}"]
    lines += choice.notes
    if not yes:
        lines += [f"{name} would serve until that data is ready, and its present data would be kept in {REMOVED}"] if running else []
        return show_preview(lines, form, {"backup": found.name})
    outcome = restoring.restore_project(order._replace(point=found.name), orders)
    return show_outcome(name, outcome._replace(lines=[*lines, *outcome.lines]), form, {"backup": found.name})
