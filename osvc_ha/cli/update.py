"""osvc-ha update and rollback: another version of a project or a service."""

from __future__ import annotations

from typing import Any

import click

from osvc_ha.agents.orders import Orders
from osvc_ha.cli import page
from osvc_ha.cli.projects import HERE, PATIENCE, go_on_at, show_outcome, show_preview
from osvc_ha.cluster.projects import is_project, list_imported, read_namespace, select_services
from osvc_ha.cluster.site_names import describe_names, read_names
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.plugins.terminal import shape
from osvc_ha.project.apply import importing, renewing, updating
from osvc_ha.project.apply.changing import Outcome, make_whole_orders, open_change, read_current, run_revision
from osvc_ha.project.apply.deploying import Deployment
from osvc_ha.project.apply.drafting import list_deferred
from osvc_ha.project.apply.versions import MIGRATIONS, find_earlier
from osvc_ha.project.backup import taking
from osvc_ha.project.ledger.writer import Reader
from osvc_ha.project.plan.swaps import describe_update

BACKUP = click.option("--backup/--no-backup", default=None, help="Back the project up first. Default: before an update changes an image.")


@click.command("update")
@shape.project_or_service
@click.option("--pull", is_flag=True, help="Pull the images first.")
@click.option("--image", default="", metavar="NAME", help="The new image of an application from `osvc-ha create app`.")
@click.option("--from", "directory", type=click.Path(exists=True, file_okay=False), help="Take the Compose files from this directory.")
@click.option("--accept", multiple=True, metavar="KEY", help="Accept that this key of Compose changes its meaning.")
@BACKUP
@HERE
@PATIENCE
@shape.confirmed
@shape.output
def command(
    service: str, pull: bool, image: str, backup: bool | None, here: bool, seconds: int, yes: bool, form: str, **given: Any
) -> None:
    """Deploy what has changed in the Compose files or the images of PROJECT, or give SERVICE a new image.

    \b
    osvc-ha update gitea --pull --yes
    osvc-ha update prod/svc/shop --image example/shop:1.5 --yes

    Each service stays on its node. If a new container does not become healthy, the old version runs again.
    A migration that it has made in a database is not undone.
    """
    orders = Orders(seconds, shape.progress(), Host())
    cluster = orders.read()
    project, only = _select(service, cluster)
    if not project:
        return _update_image(cluster.object(only), image, pull, bool(backup), yes, form, make_whole_orders(seconds, orders.say))
    reader = Reader(project, orders)
    current = read_current(reader, orders)
    record = renewing.require_record(project, current)
    assert current
    if image:
        raise ConfigError(f"--image: {service} is from Compose; name the image in {record.compose_files[0]}")
    if not given["directory"]:
        go_on_at(renewing.choose_node(project, current, here, orders), here, orders)
    with renewing.open_source(project, current, given["directory"], given["accept"], pull and yes, orders) as source:
        deployment = importing.describe_deployment(source, current, orders)
        goal, steps = importing.preview_import(deployment, reader)
        renewing.refuse_others(only, steps)
        is_same = importing.is_same(goal, current) and not steps and not backup
        if not yes:
            lines = [step.line for step in steps] or [f"no container of {service} has changed"]
            lines += list_deferred(deployment)
            lines += describe_names(_list_new_names(deployment), cluster)
            lines += ["--pull is not done yet, and may change more"] if pull else []
            if is_same and not pull:
                return shape.show(form, {"messages": lines, "done": False}, lines)
            is_backed_up = importing.has_new_image(goal, current) if backup is None else backup
            return _show_preview(lines, project, is_backed_up, form)
        if is_same and renewing.is_at_rest(reader, orders):
            return show_outcome(project, Outcome(importing.describe_no_change(deployment, current), current.number), form)
        with open_change(project, orders) as writer:
            return show_outcome(project, renewing.update_project(source, current, writer, backup, orders), form)


def _list_new_names(deployment: Deployment) -> list[str]:
    network = deployment.result.network
    known = read_names(deployment.earlier[network.path]) if network.path in deployment.earlier else ()
    return [name for name in network.names if name not in known]


def _select(word: str, cluster: Cluster) -> tuple[str, str]:
    """Return the project, or "" for a service of none; and the one service that is named, or ""."""
    paths = select_services(word, cluster)
    if is_project(word, cluster):
        return word, ""
    project = read_namespace(paths[0])
    return project if paths[0] in list_imported(project, cluster) else "", paths[0]


def _show_preview(lines: list[str], project: str, backup: bool, form: str) -> None:
    offer = f"{project} is backed up first" if backup else "--backup takes a backup first" if project else "back up its stores first"
    show_preview([*lines, f"{MIGRATIONS}; {offer}"], form)


def _refuse_backup(service: Object, backup: bool) -> None:
    if backup:
        raise ConfigError(f"--backup: {service.path} is in no imported project; back up its stores by `osvc-ha backup SERVICE`")


def _update_image(service: Object, image: str, pull: bool, backup: bool, yes: bool, form: str, orders: Orders) -> None:
    path = service.path
    if not any(keys.get("image") == "{env.image}" for keys in service.config.values()) or "app#1application" not in service.config:
        raise ConfigError(f"{path}: is no application with env.image; a store takes `osvc-ha upgrade {path}`")
    _refuse_backup(service, backup)
    image = image or service.env["image"]
    config = {**service.config, "env": {**service.env, "image": image}}
    if not yes:
        return _show_preview([f"{path} gets {image}: {describe_update(service, config)}"], "", False, form)
    if not service.placed():
        raise UnsafePlan(f"{path} does not run, so nothing would show whether {image} works; run `om {path} start` first")
    updating.update_image(service, config, pull, orders)
    lines = [f"{path} runs {image}", f"`osvc-ha rollback {path} --yes` takes this back; {MIGRATIONS}"]
    return shape.show(form, {"messages": lines, "done": True}, lines)


@click.command()
@shape.project_or_service
@BACKUP
@PATIENCE
@shape.confirmed
@shape.output
def rollback(service: str, backup: bool | None, seconds: int, yes: bool, form: str) -> None:
    """Return the services of the last update of PROJECT, or SERVICE, to the version before: its image, settings and secrets.

    \b
    osvc-ha rollback gitea --yes

    A migration that the newer version has made in a database is not undone; `osvc-ha restore` does that.
    The Compose files stay as they are. A second rollback returns to the newer version.
    """
    orders = Orders(seconds, shape.progress(), Host())
    project, only = _select(service, orders.read())
    if not project:
        return _roll_back_service(orders.read().object(only), bool(backup), yes, form, orders)
    if not yes:
        reader = Reader(project, orders)
        goal, steps = renewing.preview_rollback(reader, only, orders)
        return _show_preview([step.line for step in steps], project, bool(backup), form)
    with open_change(project, orders) as writer:
        goal, _ = renewing.preview_rollback(writer, only, orders)
        if backup:
            taking.back_up_first(project, orders, is_asked=True)
        outcome = run_revision(goal, writer, orders)
    later = "the Compose files still describe the newer version, and the next update deploys them"
    lines = [f"{project} runs revision {outcome.revision}, with the containers of the one before", *outcome.lines, MIGRATIONS, later]
    return show_outcome(project, outcome._replace(lines=lines), form)


def _roll_back_service(service: Object, backup: bool, yes: bool, form: str, orders: Orders) -> None:
    _refuse_backup(service, backup)
    version = find_earlier(service.path, orders.host)
    if version is None:
        raise ConfigError(f"{service.path}: has had no update, so there is no version before")
    cluster = orders.read()
    lines = [
        f"{service.path} returns to the version that ran until {page.written(version.replaced)}: {describe_update(service, version.config)}"
    ]
    lines += (f"! {node} is down, and keeps the newer image; repeat the deploy later" for node in cluster.nodes.keys() - {*cluster.alive()})
    if not yes:
        return _show_preview(lines, "", False, form)
    updating.roll_back(version, orders)
    return shape.show(form, {"messages": [*lines, MIGRATIONS], "done": True}, [*lines, MIGRATIONS])
