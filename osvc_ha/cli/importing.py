"""osvc-ha import: a Compose project, its data, or one folder."""

from __future__ import annotations

import os
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

import click

from osvc_ha.admin.operations import folders
from osvc_ha.admin.operations.obstacles import describe_mirror_cost
from osvc_ha.agents.orders import Orders
from osvc_ha.cli import audit, timers
from osvc_ha.cli.import_folder import one_folder
from osvc_ha.cli.projects import PATIENCE, show_outcome, show_preview
from osvc_ha.cluster.conventions import MIRROR
from osvc_ha.cluster.site_names import describe_names
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError, HaError, NotConverged
from osvc_ha.plugins.terminal import options, shape
from osvc_ha.project.apply import edits, importing, output, reading, sources
from osvc_ha.project.apply.changing import open_change, read_current
from osvc_ha.project.apply.deploying import Deployment
from osvc_ha.project.apply.sources import AGENTS, SECOND_NODE, Source
from osvc_ha.project.ledger.writer import Reader, Writer
from osvc_ha.project.records import find_generation
from osvc_ha.project.translate.meaning import is_accepted, list_changes
from osvc_ha.project.translate.project import SPAN, add_safe_choices
from osvc_ha.project.translate.services import REPORT, Import, imported
from osvc_ha.project.translate.summary import count_fates, summarise

FOLDER = click.option("--to", "folder", type=click.Path(path_type=Path), default="opensvc", show_default=True, help="The import's folder.")
KEEP_TIMERS = click.option("--keep-timers", is_flag=True, help="Do not shorten the time for which the agents wait for a lost node.")
BACKUP = click.option("--no-backup", is_flag=True, help="Take and schedule no backup.")


@click.group()
def command() -> None:
    """Turn a Compose project into services, move its data in, or replicate a folder. docs/compose.md has the steps."""


command.add_command(one_folder)


@command.command()
@click.argument("files", metavar="[FILE]...", nargs=-1)
@FOLDER
@click.option(
    "--replicate",
    multiple=True,
    metavar="[NAME=]WAY",
    help="How folders move: auto, mirror, copies, snapshots, drbd:SIZE, or no. Default: auto.",
)
@click.option("--keep", multiple=True, metavar="NAME", help="Keep this store or Traefik as a container.")
@click.option("--proxy", metavar="NAME", help="Run this Traefik on every node. Default for a first import: the project's own.")
@click.option("--without", multiple=True, metavar="NAME", help="Leave this Compose service out.")
@click.option("--together", multiple=True, metavar="NAME,NAME", help="Run these containers as one service.")
@click.option("--apart", multiple=True, metavar="NAME", help="Keep this container on its node, and let those that share its folders move.")
@click.option("--everywhere", multiple=True, metavar="NAME", help="Run it on every node. Default: auto, for exporters; or no.")
@click.option("--movable", multiple=True, metavar="NAME", help="Let it move, and use what its node has. Default: auto; or no.")
@click.option("--name", multiple=True, metavar="HOST", help="A DNS name of the site, beside those in Traefik's labels; or no.")
@click.option("--accept", multiple=True, metavar="KEY", help="Accept that this key of Compose changes its meaning.")
@click.option("--networks", type=click.Choice((SPAN,)), help="Give an earlier import networks that span the nodes: docs/upgrade.md.")
@click.option("--subnet", help="The project's addresses, such as 172.16.32.0/20. Default: free ones.")
@click.option("--profile", multiple=True, help="Enable this profile of Compose.")
@click.option("--namespace", help="The namespace. Default: the project's name.")
@click.option("--agent", type=click.Choice(AGENTS), help="The agent's version. Default: that of this node.")
@click.option("--home", metavar="NODE", help="The node with the project's data. Default: this one.")
@click.option("--yes", is_flag=True, help="Do all of it: move the data, start the services, and take the first backup.")
@click.option("--deploy", is_flag=True, help="Like --yes, but only prepare while data has to move; `import data` goes on.")
@KEEP_TIMERS
@BACKUP
@shape.dry_run
@PATIENCE
@shape.output
def compose(files: tuple[str, ...], folder: Path, yes: bool, deploy: bool, dry_run: bool, seconds: int, form: str, **given: Any) -> None:
    """Show what becomes of a Compose project in the cluster, and with --yes move it there.

    \b
    osvc-ha import compose
    osvc-ha import compose --yes

    It writes a folder for git, which has no secret. That remembers the options, and accounts for every key.
    FILE may be JSON from `docker compose config`. After an error or an interruption, the containers of Compose run again.
    """
    host = Host()
    finish = partial(_import, given.pop("keep_timers"), given.pop("no_backup"), form)
    stored = output.read_choices(folder, host)
    choices = stored._replace(**{name: value for name, value in given.items() if value})
    if files or not choices.files:
        choices = choices._replace(files=tuple(os.path.relpath(file, folder) for file in files or reading.usual_files()))
    cluster = _read_cluster(host, is_needed=yes or deploy)
    source = sources.read_in_place(add_safe_choices(choices), folder, host)
    project = sources.name_project(source)
    if dry_run or not (yes or deploy):
        result = sources.convert_source(source, find_generation(project, host) if cluster else "", cluster, host)
        document = _write_folder(source, result, folder, cluster, dry_run, form)
        return shape.show(form, {**document, "messages": [], "done": False}, _advise(result, cluster, host) if cluster else ())
    orders = Orders(seconds, shape.progress(), host)
    with open_change(project, orders) as writer:
        deployment = _describe_deployment(source, writer, orders)
        document = _write_folder(source, deployment.result, folder, orders.read(), False, form)
        if yes or not deployment.waits:
            return finish(deployment, writer, document)
        importing.create_stores(deployment)
    lines = [f"the services wait for the data and containers of Compose; go on with `osvc-ha import data --to {folder}`"]
    return shape.show(form, {**document, "messages": lines, "done": False}, lines)


@command.command()
@FOLDER
@KEEP_TIMERS
@BACKUP
@PATIENCE
@shape.confirmed
@shape.output
def data(folder: Path, keep_timers: bool, no_backup: bool, seconds: int, yes: bool, form: str) -> None:
    """Stop the containers of Compose, copy their stores and folders, and start the imported services. The originals stay.

    \b
    osvc-ha import data
    osvc-ha import data --yes

    It follows `import compose --deploy`. Without --yes the containers go on: each store is examined, and every obstacle is named.
    """
    host = Host()
    choices = output.read_choices(folder, host)
    if not choices.files:
        raise ConfigError(f"--to {folder}: has no import; run `osvc-ha import compose --deploy` first")
    orders = Orders(seconds, shape.progress(), host)
    source = sources.read_in_place(choices, folder, host)
    project = sources.name_project(source)

    def describe_deployment(reader: Reader) -> Deployment:
        deployment = _describe_deployment(source, reader, orders)
        # This refuses a file that was changed by hand.
        output.write(deployment.result, choices, folder, True, host)
        if output.has_changed(deployment.result, folder, host) or deployment.result.stores.keys() - orders.read().objects.keys():
            raise ConfigError("the project has changed, or its stores are missing; run `osvc-ha import compose --deploy` first")
        return deployment

    if not yes:
        lines = importing.rehearse_import(describe_deployment(Reader(project, orders)), [])
        return show_preview([*lines, *(() if keep_timers else timers.foresee_timers(host))], form)
    with open_change(project, orders) as writer:
        return _import(keep_timers, no_backup, form, describe_deployment(writer), writer, {})


def _read_cluster(host: Host, is_needed: bool) -> Cluster | None:
    with suppress(*([] if is_needed else [HaError])):
        return options.Source(None, "", host).read_joined()
    return None


def _describe_deployment(source: Source, reader: Reader, orders: Orders) -> Deployment:
    return importing.describe_deployment(source, read_current(reader, orders), orders)


def _write_folder(source: Source, result: Import, folder: Path, cluster: Cluster | None, dry_run: bool, form: str) -> dict[str, Any]:
    """Write the folder, print the summary, and return its document."""
    host = Host()
    edited = edits.describe_edits(result, output.read_time(folder))
    difference = output.write(
        result, result.choices if cluster else result.choices._replace(home=source.choices.home), folder, dry_run, host
    )
    templates = sources.read_templates(result.choices.agent, host)
    convert = partial(imported, result.project, cluster=cluster or sources.make_up_cluster(result.choices.home), templates=templates)
    has_drbd = not cluster and any(group.way not in (None, *folders.SENT) for group in result.groups)
    lines = [f"{SECOND_NODE} stands for DRBD's second node; an import on the cluster chooses it"] if has_drbd else []
    lines += summarise(result, convert, "nothing was written" if dry_run else f"{folder / REPORT} has each")
    lines += describe_names(result.network.names, cluster) if cluster else ()
    lines += describe_mirror_cost(cluster) if cluster and any(group.way == MIRROR for group in result.groups) else ()
    if form == "text":
        shape.show(form, {}, [*difference, *edited, *lines])
    keys = [entry._asdict() for entry in result.report]
    return {"services": list(result.places()), "keys": keys, "difference": difference, "containers": count_fates(result), "edited": edited}


def _advise(result: Import, cluster: Cluster, host: Host) -> list[str]:
    accepted = result.choices.accept
    left = [change for change in list_changes(result) if not is_accepted(change.key, accepted)]
    lines = [f"! needs `--accept {change.key}`: {change.what}" for change in left]
    try:
        importing.refuse_exposure(result.choices.namespace, cluster, host)
    except HaError as error:
        return [*lines, f"! {error}", "nothing runs differently yet; until that is fixed, --yes refuses the import"]
    return [*lines, "nothing runs differently yet; add --yes to import it"]


def _import(keep_timers: bool, no_backup: bool, form: str, deployment: Deployment, writer: Writer, document: Mapping[str, Any]) -> None:
    host = deployment.orders.host
    is_first = deployment.current is None
    outcome = importing.deploy_project(deployment, writer, False if no_backup else None)
    with ThreadPoolExecutor(1) as beside:
        # Somebody may have chosen other timers since the first import. Their change mostly waits.
        shortened = beside.submit(timers.shorten_timers, host) if is_first and not keep_timers else None
        if is_first and not no_backup:
            outcome = importing.add_first_backup(writer.project, outcome, deployment.orders)
    lines = [*outcome.lines, *(shortened.result() if shortened else ())]
    report = audit.audit_now(host, deployment.result.configs)
    show_outcome(
        writer.project,
        outcome._replace(lines=[*lines, *audit.lines_of(report)]),
        form,
        {**document, "messages": lines, "audit": report.document()},
    )
    if deployment.result.configs.keys() & report.down:
        raise click.exceptions.Exit(NotConverged.exit_code)
