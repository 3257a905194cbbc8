"""osvc-ha import: a Compose project, its data, or one folder."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Mapping
from contextlib import redirect_stdout, suppress
from functools import partial
from pathlib import Path
from typing import Any

import click

from osvc_ha import PROGRAM
from osvc_ha.admin.doctor.checks.cluster import check_takeover
from osvc_ha.admin.doctor.facts import Facts
from osvc_ha.admin.doctor.gather import gather
from osvc_ha.admin.doctor.planned import examine_planned, template_of
from osvc_ha.admin.install.settings import LEAST_VOTES, spell_quorum
from osvc_ha.admin.operations import filling, folders
from osvc_ha.admin.operations.creation import PATH, ingress_of
from osvc_ha.admin.operations.filling import Filling
from osvc_ha.admin.operations.obstacles import find_obstacles, find_unreached
from osvc_ha.admin.operations.undoing import Undoing, interruptible
from osvc_ha.agents.orders import Orders, refuse_unready
from osvc_ha.agents.sockets import local_name
from osvc_ha.cli import audit, create, doctor
from osvc_ha.cluster.conventions import COPIES, SNAPSHOTS
from osvc_ha.cluster.imported import DIGEST, PROJECT
from osvc_ha.cluster.projects import list_projects
from osvc_ha.cluster.types import Cluster, Node, Sections, full_path
from osvc_ha.host import Host
from osvc_ha.machine.database_files import find_database
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.machine.routes import list_routes
from osvc_ha.planner.errors import ConfigError, HaError, NotConverged, UnsafePlan
from osvc_ha.plugins.findings import Finding
from osvc_ha.plugins.terminal import options, shape
from osvc_ha.project.apply import adopting, edits, output, reading, recording, trial
from osvc_ha.project.apply.cutover import Cutover
from osvc_ha.project.apply.deploying import Deployment
from osvc_ha.project.apply.versions import MIGRATIONS, Version
from osvc_ha.project.translate import network, proxy
from osvc_ha.project.translate.containers import Mount
from osvc_ha.project.translate.earlier_imports import refuse_earlier_import
from osvc_ha.project.translate.own_image import AdoptedStore
from osvc_ha.project.translate.project import SPAN, Choices, make_allowed_name
from osvc_ha.project.translate.services import REPORT, Import, deployed, imported, refuse_deploy
from osvc_ha.project.translate.summary import count_fates, summarise

AGENTS = ("2.1", "3")
# Without a cluster, this name stands for the second node of DRBD.
SECOND_NODE = "second-node"
PATIENCE = shape.within(600, "The time limit for each step, except for copies.", click.IntRange(20, 86400))
FOLDER = click.option("--to", "folder", type=click.Path(path_type=Path), default="opensvc", show_default=True, help="The import's folder.")
KEEP_TIMERS = click.option("--keep-timers", is_flag=True, help="Do not shorten the time for which the agents wait for a lost node.")
# The checks of the doctor. The wait for a node at a boot follows from the heartbeat's time-out.
TIMERS = ("takeover", "blackout")


@click.group()
def command() -> None:
    """Turn a Compose project into services, move its data in, or replicate a folder. docs/compose.md has the steps."""


@command.command()
@click.argument("files", metavar="[FILE]...", nargs=-1)
@FOLDER
@click.option("--replicate", multiple=True, metavar="[NAME=]WAY", help="Let folders move: auto, copies, snapshots, drbd:SIZE, or no.")
@click.option("--keep", multiple=True, metavar="NAME", help="Keep this store or Traefik as a container.")
@click.option("--proxy", metavar="NAME", help="Run this Traefik on every node. Default for a first import: the project's own.")
@click.option("--without", multiple=True, metavar="NAME", help="Leave this Compose service out.")
@click.option("--together", multiple=True, metavar="NAME,NAME", help="Run these containers as one service.")
@click.option("--apart", multiple=True, metavar="NAME", help="Keep this container on its node, and let those that share its folders move.")
@click.option("--everywhere", multiple=True, metavar="NAME", help="Run this container on every node. auto: exporters and the like.")
@click.option("--movable", multiple=True, metavar="NAME", help="Let it move, and use what its node has. auto: those with only the socket.")
@click.option("--networks", type=click.Choice((SPAN,)), help="Give an earlier import networks that span the nodes: docs/upgrade.md.")
@click.option("--subnet", help="The project's addresses, such as 172.16.32.0/20. Default: free ones.")
@click.option("--profile", multiple=True, help="Enable this profile of Compose.")
@click.option("--namespace", help="The namespace. Default: the project's name.")
@click.option("--agent", type=click.Choice(AGENTS), help="The agent's version. Default: that of this node.")
@click.option("--home", metavar="NODE", help="The node with the project's data. Default: this one.")
@click.option("--deploy", is_flag=True, help="Also create the services, or update and restart those that have changed.")
@KEEP_TIMERS
@shape.dry_run
@PATIENCE
@shape.output
def compose(
    files: tuple[str, ...], folder: Path, deploy: bool, keep_timers: bool, dry_run: bool, seconds: int, form: str, **given: Any
) -> None:
    """Write the services of a Compose project into a folder for git, and show the difference from the last import.

    \b
    osvc-ha import compose
    osvc-ha import compose --replicate auto --deploy

    The folder has no secret. It remembers the options, and accounts for every key. FILE may be JSON from `docker compose config`.
    """
    host = Host()
    choices = output.read_choices(folder, host)._replace(**{name: value for name, value in given.items() if value})
    if files or not choices.files:
        choices = choices._replace(files=tuple(os.path.relpath(file, folder) for file in files or reading.usual_files()))
    cluster = _cluster(host, needed=deploy)
    result = convert_project(choices, folder, cluster, host)
    if cluster and deploy:
        refuse_without_quorum(result.choices.namespace, cluster)
        refuse_deploy(result, cluster)
    edited = edits.describe_edits(result, output.read_time(folder))
    difference = output.write(result, result.choices if cluster else result.choices._replace(home=choices.home), folder, dry_run, host)
    convert = partial(
        imported, result.project, cluster=cluster or _make_up_cluster(result.choices.home), templates=_templates(result.choices.agent, host)
    )
    has_drbd = not cluster and any(group.way not in (None, *folders.SENT) for group in result.groups)
    lines = [f"{SECOND_NODE} stands for DRBD's second node; an import on the cluster chooses it"] if has_drbd else []
    lines += summarise(result, convert, "nothing was written" if dry_run else f"{folder / REPORT} has each")
    document: dict[str, Any] = {"services": list(result.places()), "keys": [entry._asdict() for entry in result.report]}
    document.update(difference=difference, containers=count_fates(result))
    document["edited"] = edited
    if form == "text":
        shape.show(form, {}, [*difference, *edited, *lines])
    if not deploy or dry_run:
        return shape.show(form, {**document, "messages": [], "done": False}, ())
    deployment, versions = _prepared(result, folder, seconds, host)
    if deployment.waits:
        lines = [f"the services wait for the data and containers of Compose; go on with `osvc-ha import data --to {folder}`"]
        return shape.show(form, {**document, "messages": lines, "done": False}, lines)
    _refuse(trial.rehearse(deployment)[1])
    return _cut_over(result, folder, versions, seconds, keep_timers, document, form)


@command.command()
@FOLDER
@KEEP_TIMERS
@PATIENCE
@shape.confirmed
@shape.output
def data(folder: Path, keep_timers: bool, seconds: int, yes: bool, form: str) -> None:
    """Stop the containers of Compose, copy their stores and folders, and start the imported services. The originals stay.

    \b
    osvc-ha import data
    osvc-ha import data --yes

    Without --yes the containers go on: each store is examined, and every obstacle is named.
    After an error or an interruption, the containers of Compose run again.
    """
    host = Host()
    choices = output.read_choices(folder, host)
    if not choices.files:
        raise ConfigError(f"--to {folder}: has no import; run `osvc-ha import compose --deploy` first")
    orders = make_orders(seconds, host)
    result = convert_project(choices, folder, orders.read(), host)
    refuse_deploy(result, orders.read())
    # This refuses a file that was changed by hand.
    output.write(result, choices, folder, True, host)
    if output.has_changed(result, folder, host) or result.stores.keys() - orders.read().objects.keys():
        raise ConfigError("the project has changed, or its stores are missing; run `osvc-ha import compose --deploy` first")
    deployment, versions = _prepared(result, folder, seconds, host) if yes else (Deployment(result, orders), [])
    lines, obstacles = trial.rehearse(deployment)
    _refuse(obstacles)
    copied = (one for one in deployment.fillings if folders.way_of(one.folder) == COPIES)
    databases = (find_database(os.path.realpath(source)) for one in copied for source in one.sources.values() if os.path.isdir(source))
    lines += (f"! {database.warning}; it needs snapshots or DRBD" for database in databases if database and database.is_server)
    if not yes:
        lines += () if keep_timers else _foresee_timers(host)
        return shape.show(form, {"messages": lines, "done": False}, [*lines, shape.UNCONFIRMED])
    for line in lines:
        deployment.orders.say(line)
    return _cut_over(result, folder, versions, seconds, keep_timers, {}, form)


@command.command("folder")
@click.argument("source", type=click.Path(exists=True, file_okay=False, resolve_path=True))
@shape.service
@click.option("--replicate", "way", default=folders.AUTO, show_default=True, metavar="WAY", help="auto, copies, snapshots, or drbd:SIZE.")
@PATIENCE
@shape.confirmed
@shape.output
def one_folder(source: str, service: str, way: str, seconds: int, yes: bool, form: str) -> None:
    """Give SERVICE a replicated copy of the folder SOURCE on this node. The original stays.

    \b
    osvc-ha import folder /srv/uploads prod/svc/shop
    osvc-ha import folder /srv/uploads prod/svc/shop --replicate copies --yes

    A missing SERVICE is created. Any other one is stopped meanwhile, and its config then names the copy. Repeat this after a failure.
    """
    host = Host()
    path = full_path(service)
    name = make_allowed_name(Path(source).name)
    if not (way == folders.AUTO or folders.WAY.fullmatch(way)) or not PATH.match(path):
        raise ConfigError(f"{path}, --replicate {way}: write NAMESPACE/svc/NAME, and auto, copies, snapshots or a size such as drbd:10G")
    if not Mount("bind", source, "", True).is_data:
        raise ConfigError(f"{source}: belongs to the system; name the folder of an application")
    orders = make_orders(seconds, host)
    saved = filling.Mark(path, "config.json", host)
    cluster = orders.read()
    target = f"{folders.data_of(path)}/{name}"
    found = cluster.objects.get(path)
    way, warnings = choose_way(way, found.config if found else {}, source)
    before = json.loads(saved.read() or "null") or {section: dict(keys) for section, keys in (found.config if found else {}).items()}
    if found and (PROJECT in found.env or found.topology == "flex" or folders.way_of(found.config) not in ("", way)):
        raise ConfigError(f"{path}: is a flex service, is from Compose, or replicates another way; name a failover service of your own")
    if found and not saved.read() and cluster.local not in (found.placed() or found.scope):
        raise UnsafePlan(f"{path} does not run on {cluster.local}, so {source} may be old here; run this on its node")
    config = folders.Folders(cluster, _templates(cluster.agent, host)).config(path, way, cluster.local)
    after = folders.with_copy(before, config, source, target)
    _refuse(find_obstacles([Filling(path, config, {name: source}, orders)], orders))
    lines = [f"{path} {'gets' if yes else 'would get'} a copy of {source} as {target}, by {way}", *filling.describe_leaving_links(source)]
    lines += warnings
    if yes:
        saved.write(json.dumps(before))
        with interruptible(seconds, shape.progress()) as (orders, undoing):
            _replicate(Filling(path, config, {name: source}, orders), before, after, orders, undoing)
    shape.show(form, {"messages": lines, "done": yes}, [*lines, f"{path} is up" if yes else shape.UNCONFIRMED])


def choose_way(asked: str, config: Sections, source: str) -> tuple[str, list[str]]:
    """Return how a service replicates a folder, with warnings. ConfigError if copies may damage it, and the user has not named them."""
    way = asked
    if asked == folders.AUTO:
        # Nothing tells which program writes to the folder.
        way = folders.way_of(config) or SNAPSHOTS
    database = find_database(source) if way == COPIES else None
    if database is None:
        return way, []
    if asked == folders.AUTO:
        remedy = "name a new service for this folder, or accept that with --replicate copies"
        raise ConfigError(f"{database.warning}, and the service replicates by copies; {remedy}")
    return way, [f"! {database.warning}; snapshots and DRBD do not"]


def _replicate(copy: Filling, before: Sections, after: Sections, orders: Orders, undoing: Undoing) -> None:
    path = copy.path
    found = orders.read().objects.get(copy.path)
    copy.copy_ahead()
    with undoing:
        if before and found:
            undoing.note(lambda orders: orders.restore(path, before, bool(found.placed())))
        orders.stop_and_configure(path, copy.folder)
        orders.start(path)
        copy.copy_rest()
        copy.await_standbys()
        if before:
            orders.stop_and_configure(path, after)
        undoing.note(partial(filling.mark_begun, copy.marks.values()))
        filling.Mark.remove_all(path, orders.host)
        orders.start(path)


def _refuse(obstacles: list[str]) -> None:
    if obstacles:
        error = UnsafePlan(f"nothing was moved: {'. '.join(obstacles)}")
        error.found = {"obstacles": obstacles}
        raise error


def refuse_without_quorum(project: str, cluster: Cluster) -> None:
    """Raise UnsafePlan if a new project would come into a cluster in which a split runs it twice."""
    if cluster.quorum_enabled or len(cluster.nodes) == 1 or project in list_projects(cluster):
        return
    first = "add a third node or an arbitrator (docs/doctor.md), and " if len(cluster.nodes) < LEAST_VOTES else ""
    raise UnsafePlan(f"cluster.quorum is off, so both sides of a split would run {project}; {first}run: {spell_quorum(cluster.agent)}")


def _cluster(host: Host, needed: bool) -> Cluster | None:
    with suppress(*([] if needed else [HaError])):
        return options.Source(None, "", host).read_joined()
    return None


def make_orders(seconds: int, host: Host) -> Orders:
    """Return orders for a cluster in which each node is alive, takes orders, and is reached by ssh."""
    orders = Orders(seconds, shape.progress(), host)
    refuse_unready(orders.read())
    _refuse(find_unreached(orders))
    return orders


def _templates(agent: str, host: Host) -> dict[str, Sections]:
    return {name: template_of(name, host, agent) for name in ("app", network.TEMPLATE, proxy.TEMPLATE, *folders.TEMPLATES)}


def convert_project(choices: Choices, folder: Path, cluster: Cluster | None, host: Host) -> Import:
    """Read a project, and return the services that it becomes."""
    agent = choices.agent or (cluster.agent if cluster else "")
    home = choices.home or (cluster.local if cluster else local_name())
    if agent not in AGENTS:
        raise ConfigError("no agent answers here; add --agent 2.1 or --agent 3")
    if choices.namespace and make_allowed_name(choices.namespace) != choices.namespace:
        raise ConfigError(f"--namespace {choices.namespace}: is not allowed; write {make_allowed_name(choices.namespace)}")
    files = list_files(choices, folder)
    project = reading.read_project(files, choices.profile, host)
    project = project._replace(routes=list_routes(host)) if cluster else project
    choices = choices._replace(agent=agent, home=home, namespace=choices.namespace or make_allowed_name(project.name))
    cluster = cluster or _make_up_cluster(home)
    refuse_earlier_import(choices.namespace, choices, deployed(project, choices, cluster).values())
    # Compose has checked what it prints, and nobody has checked a file.
    with suppress(*([LookupError, TypeError, AttributeError, ValueError] if files[0].suffix == ".json" else [])):
        return imported(project, choices, cluster, _templates(agent, host))
    raise ConfigError(f"{files[0]}: {reading.NOT_RESOLVED}")


def _make_up_cluster(home: str) -> Cluster:
    return Cluster("", "", home, {name: Node(name, True) for name in (home, SECOND_NODE)}, {})


def list_files(choices: Choices, folder: Path) -> list[Path]:
    """Return the Compose files of an import."""
    return [Path(os.path.normpath(folder / file)) for file in choices.files]


def _prepared(result: Import, folder: Path, seconds: int, host: Host) -> tuple[Deployment, list[Version]]:
    """Do what disturbs nothing that runs. Also return the versions that the deploy replaces."""
    deployment = Deployment(result, make_orders(seconds, host))
    deployment.supply_images()
    cluster = deployment.orders.read()
    if not result.stores and not ingress_of(cluster) and any("osvc.l4.enable" in service.config["env"] for service in result.services):
        _create("ingress", f"{result.choices.namespace}/svc/ingress", {}, seconds)
    for path, store in result.stores.items():
        _prepare_adopted(path, store, deployment, seconds)
    for store in deployment.unborn:
        adopting.initialise_server(store, list_files(result.choices, folder), deployment)
    versions = deployment.read_versions()
    deployment.store_objects()
    return deployment, versions


def _create(kind: str, path: str, values: Mapping[str, str], seconds: int, stopped: bool = False) -> None:
    with redirect_stdout(sys.stderr):
        pairs = tuple(map("=".join, values.items()))
        context = click.get_current_context()
        context.invoke(create.command, kind=kind, service=path, pairs=pairs, stopped=stopped, seconds=seconds, yes=True)


def _prepare_adopted(path: str, store: AdoptedStore, deployment: Deployment, seconds: int) -> None:
    """Create a store without starting it, or bring one that serves to the project's image and limits."""
    orders = deployment.orders
    values = adopting.choose_values(path, store, deployment)
    exists = path in orders.read().objects
    _create(store.kind, path, {} if exists else values, seconds, stopped=True)
    if os.path.exists(values["settings"]):
        adopting.spread_file(values["settings"], path, orders, "--ignore-existing")
    is_changed = exists and adopting.update_store(path, store, values["image"], orders)
    if is_changed and path not in deployment.stores and orders.read().object(path).placed():
        orders.say(f"{path}: restarting its members with the new image or limits")
        orders.run([PROGRAM, "restart", path, "--yes"], seconds=LONGEST)


def _explain_kept_timers(finding: Finding) -> list[str]:
    """Return a warning when the doctor changes nothing until a person has acted."""
    return [f"! the agents' timers stay as they are: {finding.found}; run: {finding.fix}"] if finding.fix and not finding.changes else []


def _foresee_timers(host: Host) -> list[str]:
    """Return what the import would do to the agents' timers. They are no obstacle to the move."""
    try:
        finding = dict(examine_planned(("app",), host))[TIMERS[0]]
    except HaError as error:
        return [f"! the agents' timers were not checked: {error}"]
    if not finding.changes:
        return _explain_kept_timers(finding)
    changes = (
        f"the timers would be changed on all nodes, by `{finding.fix}`. A node that is cut off gives up its services after that time-out"
    )
    return [f"{finding.found}; {changes}. --keep-timers leaves them"]


def _shorten_timers(host: Host) -> list[str]:
    """Return what has failed. The application has moved by now, so no failure here is one of the import."""
    readings: list[Facts] = []

    def read_facts() -> Facts:
        readings.append(gather(host, {}))
        return readings[-1]

    try:
        rows = doctor.fix_all(read_facts, True, False, TIMERS, host)
    except HaError as error:
        rows = [{"node": "the agents", "error": str(error)}]
    failures = [f"! the timers of {row['node']}: {row['error']}; run `osvc-ha doctor --fix --yes`" for row in rows if row["error"]]
    return failures or _explain_kept_timers(check_takeover(readings[-1]))


def _cut_over(
    result: Import, folder: Path, versions: list[Version], seconds: int, keep_timers: bool, document: dict[str, Any], form: str
) -> None:
    host = Host()
    with interruptible(seconds, shape.progress()) as (orders, undoing):
        edits.carry_edits(result, deployed(result.project, result.choices, orders.read()), orders)
        deployment = Deployment(result, orders)
        lines = Cutover(deployment, undoing, versions).run()
        recording.record_deploy(deployment, folder, bool(versions))
    lines += [f"`osvc-ha rollback {result.choices.namespace} --yes` takes this back; {MIGRATIONS}"] if versions else []
    # Somebody may have chosen other timers since the first import.
    applications = (
        service for path, service in deployment.earlier.items() if path not in (one.path for one in (result.proxy, result.network) if one)
    )
    if not keep_timers and not any(DIGEST in service.env for service in applications):
        lines += _shorten_timers(host)
    report = audit.audit_now(host, result.configs)
    shape.show(form, {**document, "messages": lines, "audit": report.document(), "done": True}, [*lines, *audit.lines_of(report)])
    if result.configs.keys() & report.down:
        raise click.exceptions.Exit(NotConverged.exit_code)
