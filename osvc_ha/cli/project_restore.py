"""osvc-ha restore PROJECT: a restore point becomes a Compose project on this node, which is then imported."""

from __future__ import annotations

import io
import os
from collections.abc import Callable
from contextlib import redirect_stdout, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import click
import yaml

from osvc_ha.admin.doctor.planned import template_of
from osvc_ha.admin.operations.asking import ask_services
from osvc_ha.agents.orders import Orders
from osvc_ha.cli import importing, page
from osvc_ha.cli.project_backup import CREDENTIALS, PASSWORD, REPOSITORY, change_settings, take_lock
from osvc_ha.cli.projects import go_on_at, spell_size
from osvc_ha.cluster.networks import PORT
from osvc_ha.cluster.projects import list_members, list_projects
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, NotConverged, UnsafePlan
from osvc_ha.plugins.terminal import shape
from osvc_ha.project.apply import adopting, networking, output, removal, returning
from osvc_ha.project.apply.deploying import Deployment
from osvc_ha.project.apply.node_folders import restore_node_folders
from osvc_ha.project.backup import points, repositories, staging
from osvc_ha.project.backup.settings import Settings, choose_nodes, find_settings, schedule_backups, store_settings
from osvc_ha.project.records import Record, find_record
from osvc_ha.project.translate import renaming
from osvc_ha.project.translate.project import SPAN, make_allowed_name

OWN = ("repository", "credentials", "password_file", "point", "name", "directory")
SHARED = ("here", "seconds", "yes")
STEP_SECONDS = 600
# Agent 2.1 remembers a purge for a while, and would purge a new service of the same name too.
PURGE_MEMORY = 30.0


def add_options(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options that only a project takes."""
    point = click.option("--backup", "point", default="", metavar="NAME", help="For a project: the backup. Default: the newest whole one.")
    name = click.option("--as", "name", default="", metavar="PROJECT", help="For a project: restore it under this name.")
    place = click.Path(file_okay=False, resolve_path=True)
    directory = click.option("--directory", type=place, help="For a project: where its Compose files go. Default: where they were.")
    return point(name(directory(REPOSITORY(CREDENTIALS(PASSWORD(function))))))


def restore(project: str, point: str, name: str, directory: str | None, here: bool, seconds: int, yes: bool, form: str, **way: Any) -> None:
    """Bring a restore point back."""
    orders = importing.make_orders(min(max(seconds, 20), STEP_SECONDS), Host())
    name = name or project
    cluster = orders.read()
    stored = find_settings(project, orders.host)
    if name != make_allowed_name(name) or (name != project and name in list_projects(cluster)):
        raise UnsafePlan(f"--as {name}: is taken, or is no name of lower-case letters, digits and -; choose another")
    importing.refuse_without_quorum(name, cluster)
    if not (stored or way["password_file"]):
        raise ConfigError(f"this cluster knows no backup of {project}; add --repository URL and --password-file FILE")
    settings = choose_nodes(change_settings(stored or Settings(""), host=orders.host, **way), "", cluster)
    opened, errors = repositories.open_repositories(settings.list_repositories(project), orders)
    _, newest = repositories.choose_point(opened, point, project)
    whole = None if point else repositories.find_newest_whole(opened)
    chosen, found = repositories.choose_point(opened, (whole or newest).name, project)
    manifest = repositories.read_manifest(chosen, found)
    original = manifest.record
    # An interrupted restore has removed the record.
    home = (find_record(project, orders.host) or original).home
    if home in cluster.nodes and not (directory or any(way.values())):
        go_on_at(home, here, orders)
    is_beside = name != project and project in list_projects(cluster)
    record = _adapt_record(original, name if name != project else "", directory, is_beside, orders.local)
    replaced = list_members(name, cluster)
    removal.refuse_removal(replaced, cluster)
    for lack in (lack for node in cluster.alive() for lack in networking.find_lacking_packages(orders, node)):
        raise UnsafePlan(lack)
    lines = [f"{name} {'has' if yes else 'would get'} the data and the version of {page.written(found.time)}, {spell_size(found.size)}"]
    if found.name != newest.name:
        lines.append(f"! {newest.name} is newer, but lacks the folders of a node that was down; --backup {newest.name} takes that one")
    lines += [f"its Compose files are in {record.directory} on {orders.local}"]
    lines += [f"it has no published port and no route, because {project} has these; see {renaming.OVERRIDE}"] if is_beside else []
    lines += (
        f"! the backup lacks {one.title}, which stays as it is" for one in record.places if points.name_place(one) not in manifest.parts
    )
    if yaml.safe_load(original.files[f"{original.folder}/{output.SETTINGS}"][0]).get("networks") != SPAN:
        lines.append(f"! it had a network for each service, and gets networks that span the nodes; these need UDP port {PORT}")
    lines += (f"! {error}" for error in errors)
    if not yes:
        lines += [f"{', '.join(replaced)} would be removed first, and their data kept in {removal.REMOVED}"] if replaced else []
        return shape.show(form, {"backup": found.name, "messages": lines, "done": False}, [*lines, shape.UNCONFIRMED])
    root = Path(os.path.realpath(staging.STAGING), name)
    with take_lock(project, orders.host):
        orders.host.remove_tree(root)
        root.mkdir(0o700, parents=True)
        try:
            staged = staging.fetch_point(chosen, found, record, manifest.parts, root, orders)
            if name == project:
                saved = manifest.settings
                store_settings(
                    project, settings := settings if stored else settings._replace(keep=saved.keep, schedule=saved.schedule), orders
                )
            lines += (*staged.holds, *_replace_project(name, record, staged, replaced, orders))
        finally:
            orders.host.remove_tree(root)
    if name == project:
        schedule_backups(project, settings, template_of("network", orders.host, orders.agent), orders.quietly())
    return shape.show(form, {"backup": found.name, "messages": lines, "done": True}, lines)


def _adapt_record(original: Record, name: str, directory: str | None, is_beside: bool, home: str) -> Record:
    """name: "" for the project's own."""
    record = returning.move_record(
        original, directory or (os.path.join(os.path.dirname(original.directory), name) if name else original.directory)
    )
    files = dict(record.files)
    settings = f"{record.folder}/{output.SETTINGS}"
    override = f"{record.directory}/{renaming.OVERRIDE}"
    if name or directory:
        # Compose would call the project after its new directory.
        text, mode, owner = files.get(variables := f"{record.directory}/.env", ("", 0o600, "0:0"))
        files[variables] = renaming.name_project(text, name or original.name), mode, owner
    if name:
        old = f"{original.name}_"
        new = f"{name}_"
        places = [replace(one, source=new + one.source.removeprefix(old)) if one.source.startswith(old) else one for one in record.places]
        record = record._replace(name=name, places=places)
    options = yaml.safe_load(files[settings][0])
    if is_beside:
        returning.refuse_shared(record)
        kept = [container for container in record.containers if container != options.get("proxy")]
        files = {path: file for path, file in files.items() if path.startswith(f"{record.directory}/")}
        files[override] = renaming.write_override(record.containers), 0o644, "0:0"
        places = [place for place in record.places if place.container in kept]
        record = record._replace(compose_files=[*record.compose_files, override], containers=kept, places=places)
    options = renaming.adapt_options(
        options, home, name or options["namespace"], (os.path.relpath(override, record.folder) if is_beside else "")
    )
    return record._replace(home=home, files={**files, settings: (output.HEAD + yaml.safe_dump(options, sort_keys=False), 0o644, "0:0")})


def _replace_project(name: str, record: Record, staged: staging.Staged, replaced: list[str], orders: Orders) -> list[str]:
    lines = list[str]()
    work = returning.Returning(record, orders)
    try:
        if replaced or removal.find_unfinished(name, orders.host):
            aside = removal.remove_services(name, replaced, orders)
            lines += (
                f"{left.node} keeps what it had in {aside}, {spell_size(left.size)}" for left in removal.measure_data([aside], orders)
            )
            if orders.agent == "2.1":
                orders.host.sleep(PURGE_MEMORY)
        staging.name_images(record, orders)
        of_nodes = {place: path for place, path in staged.paths.items() if place.node}
        others = {place: path for place, path in staged.paths.items() if not place.node}
        work.write_files(replace=True)
        work.place_data(others, for_import=True)
        lines += _import_project(record, bool(others), orders)
        lines += restore_node_folders(name, of_nodes, orders)
    except (HaError, OSError) as error:
        kept = "".join(f"; {line}" for line in lines)
        raise ApplyError(f"{error}. {name} is not restored yet; repeat this command{kept}") from error
    return [*lines, *(f"{orders.local} keeps {path}" for path in work.kept), *_await_serving(name, orders)]


def _import_project(record: Record, has_data: bool, orders: Orders) -> list[str]:
    """Import the project, and return a warning for each service whose folder is no longer replicated."""
    os.chdir(record.directory)
    ctx = click.get_current_context()
    folder = Path(record.folder)
    seconds = int(orders.seconds)
    choices = output.read_choices(folder, orders.host)
    result = importing.convert_project(choices, folder, orders.read(), orders.host)
    # Local networks have kept more databases as containers. A store would not find their data in an anonymous volume.
    stores = {place.container for place in record.places if place.system}
    if kept := [store.container.name for store in result.stores.values() if store.container.name not in stores]:
        choices = choices._replace(keep=(*choices.keep, *kept))
        result = importing.convert_project(choices, folder, orders.read(), orders.host)
    deployment = Deployment(result, orders)
    for store in deployment.result.stores.values():
        adopting.initialise_server(store, importing.list_files(choices, folder), deployment)
    # The import's summary would name steps that are done here. An audit that finds a service down ends it with a code,
    # and the wait that follows says more.
    with redirect_stdout(io.StringIO()), suppress(click.exceptions.Exit):
        ctx.invoke(importing.compose, folder=folder, keep=choices.keep, deploy=True, seconds=seconds)
        if has_data:
            ctx.invoke(importing.data, folder=folder, yes=True, seconds=seconds)
    replicated = {place.container for place in record.places if place.service and place.is_written}
    pinned = (group for group in result.groups if group.pinned and any(one.name in replicated for one in group.containers))
    return [f"! {group.path} now stays on {record.home}, because {group.pinned}" for group in pinned]


def _await_serving(name: str, orders: Orders) -> list[str]:
    refusals: list[str] = []

    def serves() -> bool:
        cluster = orders.read()
        paths = list_members(name, cluster)
        refusals[:] = (f"{path} does not run" for path in paths if not cluster.object(path).placed())
        refusals.extend(
            f"{one.question.what}: {one.refusal}" for one in ask_services(cluster, paths, orders.host) if one.refusal and not one.unreached
        )
        return not refusals

    if not orders.host.wait(serves, orders.seconds, 2.0):
        raise NotConverged(f"{name} has its data back, and does not serve: {refusals[0]}; see `osvc-ha logs {name}`")
    return [f"{name} serves"]
