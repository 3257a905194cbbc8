"""Makes a restore point the next revision. Its data goes into new directories while the project serves, and is opened before the switch."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import yaml

from osvc_ha.admin.doctor.planned import template_of
from osvc_ha.admin.operations.asking import ask_services
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.networks import PORT
from osvc_ha.cluster.projects import list_members, list_projects
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.planner.errors import NotConverged, UnsafePlan
from osvc_ha.project.backup import points, repositories, staging
from osvc_ha.project.backup.manifest import Manifest
from osvc_ha.project.backup.settings import Settings, find_settings, schedule_backups, store_settings
from osvc_ha.project.ledger.writer import Writer, claim_project
from osvc_ha.project.plan.head import Placing
from osvc_ha.project.plan.record import Place, Record
from osvc_ha.project.plan.revision import Revision, Verb, name_generation
from osvc_ha.project.translate import renaming
from osvc_ha.project.translate.project import SPAN
from osvc_ha.project.translate.services import Import

from . import importing, networking, node_folders, output, returning, sources
from .changing import Outcome, open_change, refuse_unfinished_end
from .deploying import Deployment
from .sources import Source


class Order(NamedTuple):
    """Describes a restore. project: whose backup it is. name: of the restored project. point: "" for the newest whole one."""

    project: str
    name: str
    point: str
    directory: str | None
    settings: Settings


class Choice(NamedTuple):
    """Holds the point that a restore takes. record: for this cluster, and for the new name. notes: for the user."""

    opened: repositories.Opened
    point: points.Point
    manifest: Manifest
    record: Record
    notes: Sequence[str]


def choose_backup(order: Order, orders: Orders) -> Choice:
    """Find the point. HaError if it cannot be restored here."""
    project = order.project
    cluster = orders.read()
    importing.refuse_without_quorum(order.name, cluster)
    importing.refuse_exposure(order.name, cluster, orders.host)
    opened, errors = repositories.open_repositories(order.settings.list_repositories(project), orders)
    _, newest = repositories.choose_point(opened, order.point, project)
    whole = None if order.point else repositories.find_newest_whole(opened)
    chosen, found = repositories.choose_point(opened, (whole or newest).name, project)
    manifest = repositories.read_manifest(chosen, found)
    original = manifest.record
    is_beside = order.name != project and project in list_projects(cluster)
    record = _adapt_record(original, order.name if order.name != project else "", order.directory, is_beside, orders.local)
    for lack in (lack for node in cluster.alive() for lack in networking.find_lacking_packages(orders, node)):
        raise UnsafePlan(lack)
    notes = []
    if found.name != newest.name:
        notes.append(f"! {newest.name} is newer, but lacks the folders of a node that was down; --backup {newest.name} takes that one")
    notes.append(f"its Compose files are in {record.directory} on {orders.local}")
    if is_beside:
        notes.append(f"it has no published port and no route, because {project} has these; see {renaming.OVERRIDE}")
    lacking = (place for place in record.places if points.name_place(place) not in manifest.parts)
    notes += (f"! the backup lacks {place.title}, which stays as it is" for place in lacking)
    if sources.read_stored_choices(original).networks != SPAN:
        notes.append(f"! it had a network for each service, and gets networks that span the nodes; these need UDP port {PORT}")
    return Choice(chosen, found, manifest, record, [*notes, *(f"! {error}" for error in errors)])


def restore_project(order: Order, orders: Orders) -> Outcome:
    """Restore a point. After a failure the project runs as before."""
    name = order.name
    host = orders.host
    with ExitStack() as held:
        writer = held.enter_context(open_change(name, orders))
        refuse_unfinished_end(name, writer.current, orders)
        if name != order.project:
            # A backup of the original could remove the point meanwhile.
            held.enter_context(claim_project(order.project, orders))
        choice = choose_backup(order, orders)
        root = Path(os.path.realpath(staging.STAGING), name)
        host.remove_tree(root)
        root.mkdir(0o700, parents=True)
        held.callback(_remove_staged, root, writer, orders)
        staged = staging.fetch_point(choice.opened, choice.point, choice.record, choice.manifest.parts, root, orders)
        outcome = _switch_to(choice.record, staged.paths, writer, orders)
        if name == order.project:
            _go_on_with_backups(order, choice.manifest.settings, orders)
    return outcome._replace(lines=[*staged.holds, *outcome.lines, *_await_serving(name, orders)])


def _remove_staged(root: Path, writer: Writer, orders: Orders) -> None:
    if not (writer.head.placings or writer.head.waiting):
        orders.host.remove_tree(root)


def _go_on_with_backups(order: Order, saved: Settings, orders: Orders) -> None:
    stored = find_settings(order.project, orders.host)
    settings = order.settings if stored else order.settings._replace(keep=saved.keep, schedule=saved.schedule)
    store_settings(order.project, settings, orders)
    schedule_backups(order.project, settings, template_of("network", orders.host, orders.agent), orders.quietly())


def _switch_to(record: Record, staged: Mapping[Place, Path], writer: Writer, orders: Orders) -> Outcome:
    project = writer.project
    current = writer.current
    options = f"{record.folder}/{output.SETTINGS}"
    # The import writes its options itself.
    work = returning.Returning(record._replace(files={path: file for path, file in record.files.items() if path != options}), orders)
    # Each node gets a copy of what is only read, and an update reads the original again.
    mounted = {place.source: path for place, path in staged.items() if not place.is_written and place.source.startswith("/")}
    staying = {place: path for place, path in staged.items() if place.node or not place.service}
    notes: list[str] = []

    def stage(hasty: Orders) -> Sequence[Placing]:
        placings, lines = node_folders.send_restored(project, staying, hasty)
        notes.extend(lines)
        return placings

    if current is None:
        _write_directory(work, {**mounted, **{place.source: path for place, path in staying.items() if not place.node}})
        staying = {place: path for place, path in staying.items() if place.node}
    with sources.unpack_record(project, record, mounted if current else {}, orders.host) as moves:
        source, result = _convert(record, moves if current else {}, current, writer.head.last + 1, orders)
        _refuse_other_home(result, staying, orders)
        restored = {place.source: str(path) for place, path in staged.items() if place.service and not place.node and os.path.lexists(path)}
        deployment = Deployment(source, result, current, orders, restored)
        deployment.image_ids = staging.choose_images(record, orders)
        importing.refuse_import(deployment)
        stores = {place.container: _own_store(place, path, orders) for place, path in staged.items() if place.system}
        outcome = importing.import_project(deployment, writer, Verb.RESTORE, False, stores, stage)
    if current:
        _write_directory(work, {source: path for source, path in mounted.items() if os.path.lexists(path)})
    output.write(result, result.choices, Path(record.folder), False, orders.host, is_forced=True)
    staging.name_images(record, orders)
    replicated = {place.container for place in record.places if place.service and place.is_written}
    pinned = (group for group in result.groups if group.pinned and any(one.name in replicated for one in group.containers))
    notes += (f"! {group.path} now stays on {result.choices.home}, because {group.pinned}" for group in pinned)
    return outcome._replace(lines=[*outcome.lines, *notes, *(f"{orders.local} keeps {path}" for path in work.kept)])


def _write_directory(work: returning.Returning, folders: Mapping[str, Path]) -> None:
    for source, path in folders.items():
        work.place_folder(path, source)
    work.write_files(replace=True)


def _convert(record: Record, moves: Mapping[str, str], current: Revision | None, number: int, orders: Orders) -> tuple[Source, Import]:
    cluster = orders.read()
    choices = sources.read_stored_choices(record)
    if current and current.record and current.record.home in cluster.nodes:
        choices = choices._replace(home=current.record.home)
    generation = name_generation(number) if current else ""
    source = sources.read_moved(record, choices, moves, orders.host)
    result = sources.convert_source(source, generation, cluster, orders.host)
    # Local networks have kept more databases as containers. The backup has their data as folders.
    stores = {place.container for place in record.places if place.system}
    if kept := [store.container.name for store in result.stores.values() if store.container.name not in stores]:
        source = source._replace(choices=choices._replace(keep=(*choices.keep, *kept)))
        result = sources.convert_source(source, generation, cluster, orders.host)
    return source, result


def _refuse_other_home(result: Import, staying: Mapping[Place, Path], orders: Orders) -> None:
    home = result.choices.home
    for place in staying:
        if not place.node and home != orders.local:
            raise UnsafePlan(f"{place.title} stays on {home}, so nothing was restored; run this command there when it is up")


def _own_store(place: Place, folder: Path, orders: Orders) -> dict[str, str]:
    """Return a store's mount, whose files its image's account has to own."""
    if place.owner:
        orders.run(["chown", "-hR", place.owner, str(folder)], seconds=LONGEST)
    return {place.target.rstrip("/"): str(folder)}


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
