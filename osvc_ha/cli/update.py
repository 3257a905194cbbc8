"""osvc-ha update and rollback: another version of a project or a service."""

from __future__ import annotations

import os
from collections.abc import Sequence
from functools import partial
from pathlib import Path

import click

from osvc_ha import PROGRAM
from osvc_ha.admin.operations import images
from osvc_ha.admin.operations.undoing import interruptible
from osvc_ha.agents.orders import Orders
from osvc_ha.cli import importing, page
from osvc_ha.cli.projects import HERE, PATIENCE, go_on_at
from osvc_ha.cluster.imported import PROJECT
from osvc_ha.cluster.projects import is_project, list_imported, read_namespace, select_services
from osvc_ha.cluster.reasons import has_containers
from osvc_ha.cluster.types import Object
from osvc_ha.host import Host
from osvc_ha.machine.engine.values import DOCKER
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.planner.errors import ApplyError, ConfigError, UnsafePlan
from osvc_ha.plugins.terminal import options, shape
from osvc_ha.project.apply import output, reading
from osvc_ha.project.apply.deploying import Deployment
from osvc_ha.project.apply.updating import describe_update, replace_version, return_to, sort_by_dependencies
from osvc_ha.project.apply.versions import MIGRATIONS, Version, find_earlier, find_engine, keep_versions, read_version, restore_inputs
from osvc_ha.project.records import BEFORE, find_record, read_record, store_records
from osvc_ha.project.translate.earlier_imports import refuse_earlier_import, refuse_earlier_version

BACKUP = click.option("--backup", is_flag=True, help="Back the project up first.")


@click.command("update")
@shape.project_or_service
@click.option("--pull", is_flag=True, help="Pull the images first.")
@click.option("--image", default="", metavar="NAME", help="The new image of an application from `osvc-ha create app`.")
@BACKUP
@HERE
@PATIENCE
@shape.confirmed
@shape.output
def command(service: str, pull: bool, image: str, backup: bool, here: bool, seconds: int, yes: bool, form: str) -> None:
    """Deploy what has changed in the Compose files or the images of PROJECT, or give SERVICE a new image.

    \b
    osvc-ha update gitea --pull --backup --yes
    osvc-ha update prod/svc/shop --image example/shop:1.5 --yes

    Each service stays on its node. If a new container does not become healthy, the old version runs again.
    A migration that it has made in a database is not undone.
    """
    orders = importing.make_orders(seconds, Host())
    cluster = orders.read()
    paths = select_services(service, cluster)
    if not is_project(service, cluster) and paths[0] not in list_imported(read_namespace(paths[0]), cluster):
        return _update_image(cluster.object(paths[0]), image, pull, backup, yes, form, orders)
    project = read_namespace(paths[0])
    record = read_record(project, orders.host)
    if image:
        raise ConfigError(f"--image: {service} is from Compose; name the image in {record.compose_files[0]} on {record.home}")
    go_on_at(record.home, here, orders)
    if not os.path.isdir(record.directory):
        raise ConfigError(f"{record.directory}: is gone from {orders.local}; run `osvc-ha import compose --deploy` where the project is")
    os.chdir(record.directory)
    folder = Path(record.folder)
    choices = output.read_choices(folder, orders.host)
    # A pull would give the running services new images at their next start.
    refuse_earlier_import(project, choices, [cluster.object(path) for path in list_imported(project, cluster)])
    if pull and yes:
        orders.say("pulling the images")
        reading.run_compose(importing.list_files(choices, folder), choices.profile, ("pull", "--ignore-buildable"), LONGEST, orders.host)
    lines = _describe_changes(Deployment(importing.convert_project(choices, folder, cluster, orders.host), orders), paths, service)
    if not yes:
        lines += ["--pull is not done yet, and may change more"] if pull else []
        return _show_preview(lines or [f"no container of {service} has changed"], project, backup, form)
    _back_up(project, backup, orders)
    click.get_current_context().invoke(importing.compose, folder=folder, deploy=True, seconds=seconds, form=form)
    return None


def _describe_changes(deployment: Deployment, paths: Sequence[str], name: str) -> list[str]:
    """UnsafePlan if one service is named, and others would change too."""
    changed = deployment.find_changed_configs()
    earlier = deployment.earlier
    result = deployment.result
    lines = {path: describe_update(earlier[path], config) if path in earlier else "it is new" for path, config in changed.items()}
    lines.update(dict.fromkeys(earlier.keys() - result.configs.keys(), "it is no longer in the project, and is stopped"))
    for path, store in result.stores.items():
        known = deployment.orders.read().objects.get(path)
        if known and not images.is_same_image(DOCKER, known.env["image"], store.container.image, deployment.orders):
            lines[path] = "its members restart with the new image, one at a time; a rollback leaves that image"
    if "/" in name and (others := sorted(lines.keys() - set(paths))):
        raise UnsafePlan(f"{', '.join(others)} would change too; run `osvc-ha update {result.choices.namespace}`")
    return [f"{path}: {how}" for path, how in sorted(lines.items())]


def _show_preview(lines: list[str], project: str, backup: bool, form: str) -> None:
    offer = f"{project} is backed up first" if backup else "--backup takes a backup first" if project else "back up its stores first"
    lines = [*lines, f"{MIGRATIONS}; {offer}"]
    shape.show(form, {"messages": lines, "done": False}, [*lines, shape.UNCONFIRMED])


def _back_up(project: str, wanted: bool, orders: Orders) -> None:
    if wanted:
        orders.say(f"backing {project} up")
        done = orders.attempt([PROGRAM, "backup", project, "--format=json"], seconds=LONGEST)
        told = options.find_document(done.out) or {"error": {"message": done.words}}
        if "error" in told:
            raise ApplyError(f"nothing was changed, because the backup has failed: {told['error']['message']}")
        orders.say("\n".join([*told["messages"], *(f"! {note}" for note in told["notes"])]))


def _refuse_backup(service: Object, backup: bool) -> None:
    if backup and PROJECT not in service.env:
        raise ConfigError(f"--backup: {service.path} is in no imported project; back up its stores by `osvc-ha backup SERVICE`")


def _update_image(service: Object, image: str, pull: bool, backup: bool, yes: bool, form: str, orders: Orders) -> None:
    path = service.path
    if not any(keys.get("image") == "{env.image}" for keys in service.config.values()) or "app#1application" not in service.config:
        raise ConfigError(f"{path}: is no application with env.image; a store takes `osvc-ha upgrade {path}`")
    _refuse_backup(service, backup)
    image = image or service.env["image"]
    engine = find_engine(service.config)
    config = {**service.config, "env": {**service.env, "image": image}}
    if not yes:
        return _show_preview([f"{path} gets {image}: {describe_update(service, config)}"], "", False, form)
    if not service.placed():
        raise UnsafePlan(f"{path} does not run, so nothing would show whether {image} works; run `om {path} start` first")
    version = read_version(service, {}, orders.host.now(), orders)
    with interruptible(orders.seconds, orders.say) as (hasty, undoing), undoing:
        keep_versions([version], hasty, undoing)
        undoing.note(partial(return_to, [version]))
        if pull:
            images.open_images(engine, hasty).pull_image(image)
        images.pull_missing_image(engine, image, hasty)
        images.copy_image(engine, image, set(service.scope) - {orders.local}, hasty)
        replace_version(path, config, hasty)
    lines = [f"{path} runs {image}", f"`osvc-ha rollback {path} --yes` takes this back; {MIGRATIONS}"]
    return shape.show(form, {"messages": lines, "done": True}, lines)


@click.command()
@shape.project_or_service
@BACKUP
@PATIENCE
@shape.confirmed
@shape.output
def rollback(service: str, backup: bool, seconds: int, yes: bool, form: str) -> None:
    """Return the services of the last update of PROJECT, or SERVICE, to the version before: its image, settings and secrets.

    \b
    osvc-ha rollback gitea --yes

    A migration that the newer version has made in a database is not undone; `osvc-ha restore` does that.
    The Compose files stay as they are. A second rollback returns to the newer version.
    """
    orders = Orders(seconds, shape.progress(), Host())
    cluster = orders.read()
    paths = select_services(service, cluster)
    project = read_namespace(paths[0])
    first = cluster.object(paths[0])
    _refuse_backup(first, backup)
    versions = _find_last_update(paths, orders)
    if not versions:
        raise ConfigError(f"{service}: has had no update, so there is no version before")
    for version in versions:
        refuse_earlier_version(cluster.object(version.path), version.config)
    lines = [
        f"{one.path} returns to the version that ran until {page.written(one.replaced)}: "
        + describe_update(cluster.object(one.path), one.config)
        for one in versions
    ]
    lines += (f"! {node} is down, and keeps the newer image; repeat the deploy later" for node in cluster.nodes.keys() - {*cluster.alive()})
    if not yes:
        return _show_preview(lines, project if PROJECT in first.env else "", backup, form)
    _back_up(project, backup, orders)
    is_whole = PROJECT in first.env and versions == _find_last_update(list_imported(project, cluster), orders)
    _roll_back(versions, orders)
    if is_whole and (before := find_record(project, orders.host, BEFORE)):
        store_records(project, before, find_record(project, orders.host), orders)
    lines += [
        MIGRATIONS,
        *(["the Compose files still describe the newer version, and the next update deploys them"] if PROJECT in first.env else []),
    ]
    return shape.show(form, {"messages": lines, "done": True}, lines)


def _find_last_update(paths: Sequence[str], orders: Orders) -> list[Version]:
    own = (path for path in paths if has_containers(orders.read().object(path).config))
    versions = [version for path in own if (version := find_earlier(path, orders.host))]
    return [version for version in versions if version.replaced == max(other.replaced for other in versions)]


def _roll_back(versions: Sequence[Version], orders: Orders) -> None:
    now = orders.host.now()
    newer = [read_version(orders.read().object(one.path), one.objects, now, orders) for one in versions]
    with interruptible(orders.seconds, orders.say) as (hasty, undoing), undoing:
        keep_versions(newer, hasty, undoing)
        undoing.note(partial(return_to, newer))
        for version in versions:
            restore_inputs(version, hasty)
        for version in sort_by_dependencies(versions):
            replace_version(version.path, version.config, hasty)
